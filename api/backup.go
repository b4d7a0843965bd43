package api

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// backupChunkSize is how much of a backup one message holds, and maxPiece how much one may.
	backupChunkSize = 256 << 10
	maxChunkSize    = 1 << 20
)

// CreateBackup streams the state, as a backup that can be restored.
func (s *clusterService) CreateBackup(req *sentinelv1.CreateBackupRequest, stream grpc.ServerStreamingServer[sentinelv1.CreateBackupResponse]) error {
	st, age, err := s.reader.read(stream.Context(), req.GetConsistency())
	if err != nil {
		return err
	}
	out := &chunkWriter{send: func(data []byte) error {
		return stream.Send(&sentinelv1.CreateBackupResponse{ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, Data: data})
	}}
	err = raftfsm.WriteBackup(out, &raftfsm.Backup{
		State: st, TakenAtMs: time.Now().UnixMilli(), Node: s.node.Status().NodeID, Version: s.version,
		Local: req.GetConsistency() == sentinelv1.Consistency_CONSISTENCY_LOCAL, AgeMs: age,
	})
	if err == nil {
		err = out.flush()
	}
	if err != nil {
		return s.errs.readError(err)
	}
	s.log.Info("backup created", "actor", s.auth.actor(stream.Context()), "index", st.Index(), "masters", st.MasterCount())
	return nil
}

// chunkWriter sends what is written in messages of about [backupChunkSize].
type chunkWriter struct {
	buf  []byte
	send func([]byte) error
}

func (p *chunkWriter) Write(data []byte) (int, error) {
	p.buf = append(p.buf, data...)
	if len(p.buf) < backupChunkSize {
		return len(data), nil
	}
	return len(data), p.flush()
}

func (p *chunkWriter) flush() error {
	if len(p.buf) == 0 {
		return nil
	}
	err := p.send(p.buf)
	p.buf = nil
	return err
}

// RestoreBackup replaces the state by that of a backup. The leader proposes it: a command that another node passes on to the leader
// must be smaller than a backup can be.
func (s *clusterService) RestoreBackup(stream grpc.ClientStreamingServer[sentinelv1.RestoreBackupRequest, sentinelv1.RestoreBackupResponse]) error {
	req, err := receiveBackup(stream)
	if err != nil {
		return err
	}
	ctx, cancel := withCallDeadline(stream.Context())
	defer cancel()
	restore := s.restoreAsLeader
	if s.node.Status().Role != RoleLeader {
		restore = s.forwardRestore
	}
	out, err := restore(ctx, req)
	if err != nil {
		return err
	}
	return stream.SendAndClose(out)
}

// receiveBackup returns the first message, with the data of all messages.
func receiveBackup(stream grpc.ClientStreamingServer[sentinelv1.RestoreBackupRequest, sentinelv1.RestoreBackupResponse]) (*sentinelv1.RestoreBackupRequest, error) {
	var req *sentinelv1.RestoreBackupRequest
	for {
		part, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF) && req == nil:
			return nil, apierror.Invalid("data: no backup data was received")
		case errors.Is(err, io.EOF):
			return req, nil
		case err != nil:
			return nil, err
		case len(part.GetData()) > maxChunkSize:
			return nil, apierror.Invalid("data: a chunk is %d bytes long; the limit is %d", len(part.GetData()), maxChunkSize)
		case req == nil:
			req = part
		default:
			req.Data = append(req.GetData(), part.GetData()...)
		}
		if len(req.GetData()) > raftfsm.MaxBackupBytes {
			return nil, apierror.Invalid("data: a backup of more than %d bytes cannot be restored", raftfsm.MaxBackupBytes)
		}
	}
}

// forwardRestore passes a backup on to the leader.
func (s *clusterService) forwardRestore(ctx context.Context, req *sentinelv1.RestoreBackupRequest) (*sentinelv1.RestoreBackupResponse, error) {
	conn, out, err := s.forwarder.connectToLeader(ctx, true)
	if err != nil {
		return nil, err
	}
	stream, err := sentinelv1.NewClusterServiceClient(conn).RestoreBackup(out)
	if err != nil {
		return nil, s.forwarder.forwardError(err, true)
	}
	for part := range slices.Chunk(req.GetData(), backupChunkSize) {
		err := stream.Send(&sentinelv1.RestoreBackupRequest{Replace: req.GetReplace(), ValidateOnly: req.GetValidateOnly(), Data: part})
		if err != nil {
			break // the answer says why
		}
	}
	resp, err := stream.CloseAndRecv()
	if err != nil {
		return nil, s.forwarder.forwardError(err, true)
	}
	return resp, nil
}

// restoreAsLeader restores a backup on the leader.
func (s *clusterService) restoreAsLeader(ctx context.Context, req *sentinelv1.RestoreBackupRequest) (*sentinelv1.RestoreBackupResponse, error) {
	b, err := raftfsm.ReadBackup(bytes.NewReader(req.GetData()))
	if errors.Is(err, raftfsm.ErrTooNew) {
		return nil, apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_FEATURE_LEVEL, "%v", err)
	}
	if err != nil {
		return nil, apierror.Invalid("data: %v", err)
	}
	base, err := s.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	clusterID := restoredClusterID(base.Cluster().ID, req.GetData(), "")
	if !req.GetReplace() && base.Cluster().PublicID == clusterID && hasAllMasters(base, b.State) {
		return restoreResponse(base, base.Index(), b.State), nil
	}
	if req.GetReplace() || base.Cluster().PublicID == clusterID { // the same backup is restored once more
		clusterID = restoredClusterID(base.Cluster().ID, req.GetData(), rand.Text())
	}
	restore, err := b.Restore(clusterID, req.GetReplace())
	if err != nil {
		return nil, apierror.Invalid("data: %v", err)
	}
	if size := proto.Size(restore); size > raftfsm.MaxRestoreBytes {
		return nil, apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
			"the backup needs %d bytes in the Raft log; the limit is %d", size, raftfsm.MaxRestoreBytes)
	}
	out, err := s.committer.commit(ctx, base, change{
		command:      &raftlogv1.Command{Op: &raftlogv1.Command_Restore{Restore: restore}},
		validateOnly: req.GetValidateOnly(),
		preflight: func(ctx context.Context, now *raftfsm.State) error {
			return awaitUnfencedForRestore(ctx, s.node, now, b.State)
		},
	})
	if err != nil {
		return nil, err
	}
	s.committer.logChange(ctx, "restore", "", out, req.GetValidateOnly())
	resp := restoreResponse(out.st, out.index, b.State)
	resp.Changed = out.changed
	for m := range base.Masters() {
		if _, stays := b.State.Master(m.Name); !stays {
			resp.Removed = append(resp.Removed, m.Name)
		}
	}
	if req.GetValidateOnly() {
		resp.ClusterId = base.Cluster().PublicID
	}
	return resp, nil
}

// inheritFenceLevel is the feature level from which masters that a backup has, too, keep what their instances are still to get back.
const inheritFenceLevel = 9

// awaitUnfencedForRestore waits until the instances that a restore forgets have the settings again that a fence had changed. Nobody would change them later.
func awaitUnfencedForRestore(ctx context.Context, node Node, now, backup *raftfsm.State) error {
	ctx, cancel := preflight.WithTimeout(ctx)
	defer cancel()
	for m := range now.Masters() {
		if _, stays := backup.Master(m.Name); stays && now.FeatureLevel() >= inheritFenceLevel {
			continue
		}
		if left := awaitUnfenced(ctx, node, m.Name); len(left) > 0 {
			return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
				"%s; sentineld cannot reset this value after the restore. Retry when the instance responds, or remove master %s first", text.Few(left, "; "), m.Name)
		}
	}
	return nil
}

func restoreResponse(st *raftfsm.State, revision uint64, from *raftfsm.State) *sentinelv1.RestoreBackupResponse {
	return &sentinelv1.RestoreBackupResponse{
		ClusterId: st.Cluster().PublicID, Revision: revision, Masters: uint32(from.MasterCount()), Epoch: st.Epoch(),
	}
}

// restoredClusterID is the public id of a cluster after a restore. It is made from the cluster and the backup, so that a caller who
// does not know whether the restore was made can repeat it. A nonce, "" for none, makes it a different id.
func restoredClusterID(cluster string, backup []byte, nonce string) string {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%s\x00%s\x00", cluster, nonce) // a hash takes everything
	_, _ = h.Write(backup)
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// hasAllMasters reports whether a state has every master of another one.
func hasAllMasters(st, other *raftfsm.State) bool {
	for m := range other.Masters() {
		if _, ok := st.Master(m.Name); !ok {
			return false
		}
	}
	return true
}
