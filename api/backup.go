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
	"github.com/raftsentinel/raftsentinel/api/change"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/api/request"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// backupChunkSize is the number of backup bytes that are sent in one message. maxChunkSize is
	// the largest chunk that is accepted.
	backupChunkSize = 256 << 10
	maxChunkSize    = 1 << 20
	// restoreAction names a restore in a refusal.
	restoreAction = "restore a backup"
)

// CreateBackup streams a backup of the replicated state, including the passwords of the masters.
func (s *clusterService) CreateBackup(
	req *sentinelv1.CreateBackupRequest,
	stream grpc.ServerStreamingServer[sentinelv1.CreateBackupResponse],
) error {
	st, age, err := s.reader.read(stream.Context(), req.GetConsistency())
	if err != nil {
		return err
	}
	if err := requireCredentials(stream.Context(), st, "back up the cluster"); err != nil {
		return err
	}
	out := &chunkWriter{send: func(data []byte) error {
		return stream.Send(&sentinelv1.CreateBackupResponse{
			ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, Data: data,
		})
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
	s.log.Info("backup created", "actor", s.auth.actor(stream.Context()), "index", st.Index(), "masters",
		st.MasterCount())
	return nil
}

// chunkWriter buffers writes and sends them in chunks of about [backupChunkSize].
type chunkWriter struct {
	buf  []byte
	send func([]byte) error
}

// Write buffers data, and sends the whole buffer as one chunk once it has at least backupChunkSize
// bytes. Call flush after the last write to send the rest.
func (p *chunkWriter) Write(data []byte) (int, error) {
	p.buf = append(p.buf, data...)
	if len(p.buf) < backupChunkSize {
		return len(data), nil
	}
	return len(data), p.flush()
}

// flush sends the buffered bytes, if any. They are discarded even if sending fails.
func (p *chunkWriter) flush() error {
	if len(p.buf) == 0 {
		return nil
	}
	err := p.send(p.buf)
	p.buf = nil
	return err
}

// RestoreBackup replaces the state with a backup. A follower forwards the request instead of
// proposing the command itself, because a backup can exceed the size limit of forwarded commands.
func (s *clusterService) RestoreBackup(
	stream grpc.ClientStreamingServer[sentinelv1.RestoreBackupRequest, sentinelv1.RestoreBackupResponse],
) error {
	req, err := receiveBackup(stream)
	if err != nil {
		return err
	}
	ctx, cancel := request.WithDeadline(stream.Context())
	defer cancel()
	out, err := onLeader(ctx, s.forwarder, req, true, s.restoreAsLeader, s.forwardRestore)
	if err != nil {
		return err
	}
	return stream.SendAndClose(out)
}

// receiveBackup reads the whole stream. It returns the first message with the data of all messages
// concatenated. It enforces the size limits and rejects an empty stream, but does not parse the
// data.
func receiveBackup(
	stream grpc.ClientStreamingServer[sentinelv1.RestoreBackupRequest, sentinelv1.RestoreBackupResponse],
) (*sentinelv1.RestoreBackupRequest, error) {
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
			return nil,
				apierror.Invalid("data: a chunk is %d bytes long; the limit is %d", len(part.GetData()), maxChunkSize)
		case req == nil:
			req = part
		default:
			req.Data = append(req.GetData(), part.GetData()...)
		}
		if len(req.GetData()) > raftfsm.MaxBackupBytes {
			return nil,
				apierror.Invalid("data: a backup of more than %d bytes cannot be restored", raftfsm.MaxBackupBytes)
		}
	}
}

// forwardRestore streams a restore request to the leader and returns the leader's response.
func (s *clusterService) forwardRestore(
	ctx context.Context,
	req *sentinelv1.RestoreBackupRequest,
) (*sentinelv1.RestoreBackupResponse, error) {
	if lacksCredentials(ctx) { // The leader trusts this node.
		st, err := s.reader.readForChange(ctx)
		if err != nil {
			return nil, err
		}
		if err := requireCredentials(ctx, st, restoreAction); err != nil {
			return nil, err
		}
	}
	conn, out, err := s.forwarder.connectToLeader(ctx, true)
	if err != nil {
		return nil, err
	}
	stream, err := sentinelv1.NewClusterServiceClient(conn).RestoreBackup(out)
	if err != nil {
		return nil, s.forwarder.forwardError(err, true)
	}
	for part := range slices.Chunk(req.GetData(), backupChunkSize) {
		err := stream.Send(&sentinelv1.RestoreBackupRequest{
			Replace: req.GetReplace(), ValidateOnly: req.GetValidateOnly(), Data: part,
		})
		if err != nil {
			break // CloseAndRecv returns the cause.
		}
	}
	resp, err := stream.CloseAndRecv()
	if err != nil {
		return nil, s.forwarder.forwardError(err, true)
	}
	return resp, nil
}

// restoreAsLeader validates a backup and commits its restore. Unless the request asks to replace
// the state, repeating a restore that has already been applied changes nothing.
func (s *clusterService) restoreAsLeader(
	ctx context.Context,
	req *sentinelv1.RestoreBackupRequest,
) (*sentinelv1.RestoreBackupResponse, error) {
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
	if err := requireCredentials(ctx, base, restoreAction); err != nil {
		return nil, err
	}
	clusterID := restoredClusterID(base.Cluster().ID, req.GetData(), "")
	if !req.GetReplace() && base.Cluster().PublicID == clusterID && hasAllMasters(base, b.State) {
		return restoreResponse(base, base.Index(), b.State), nil
	}
	// Restoring the same backup again must still produce a new cluster ID.
	if req.GetReplace() || base.Cluster().PublicID == clusterID {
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
	out, err := s.committer.Commit(ctx, base, change.Request{
		Command:      &raftlogv1.Command{Op: &raftlogv1.Command_Restore{Restore: restore}},
		ValidateOnly: req.GetValidateOnly(),
		Preflight: func(ctx context.Context, now *raftfsm.State) error {
			return awaitUnfencedForRestore(ctx, s.node, now, b.State)
		},
	})
	if err != nil {
		return nil, err
	}
	s.committer.LogChange(ctx, "restore", "", out, req.GetValidateOnly())
	resp := restoreResponse(out.State, out.Index, b.State)
	resp.Changed = out.Changed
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

// awaitUnfencedForRestore waits up to a second until fencing has been undone on the instances whose
// original settings the restore would forget. It refuses the restore if an instance is still
// fenced, because nothing would reset that instance afterwards.
func awaitUnfencedForRestore(ctx context.Context, node Node, now, backup *raftfsm.State) error {
	ctx, cancel := preflight.WithTimeout(ctx, unfenceTimeout)
	defer cancel()
	for m := range now.Masters() {
		if _, stays := backup.Master(m.Name); stays {
			continue
		}
		if left := awaitUnfenced(ctx, node, m.Name); len(left) > 0 {
			return apierror.New(
				codes.FailedPrecondition,
				sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
				"%s; sentineld cannot reset this value after the restore. Retry when the instance responds, or remove master %s first",
				text.JoinFirstFew(left, "; "),
				m.Name,
			)
		}
	}
	return nil
}

// restoreResponse builds a response with the cluster ID and epoch of st, and the number of masters
// in from, which is the state in the backup.
func restoreResponse(st *raftfsm.State, revision uint64, from *raftfsm.State) *sentinelv1.RestoreBackupResponse {
	return &sentinelv1.RestoreBackupResponse{
		ClusterId: st.Cluster().PublicID, Revision: revision, Masters: uint32(from.MasterCount()), Epoch: st.Epoch(),
	}
}

// restoredClusterID returns the public cluster ID after a restore. The ID is derived from the
// cluster and the backup, so a caller can safely repeat a restore whose outcome is unknown. A
// non-empty nonce produces a different ID.
func restoredClusterID(cluster string, backup []byte, nonce string) string {
	h := sha256.New()
	_, _ = fmt.Fprintf(h, "%s\x00%s\x00", cluster, nonce) // Writing to a hash never fails.
	_, _ = h.Write(backup)
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// hasAllMasters reports whether st has a master for every master name in other.
func hasAllMasters(st, other *raftfsm.State) bool {
	for m := range other.Masters() {
		if _, ok := st.Master(m.Name); !ok {
			return false
		}
	}
	return true
}
