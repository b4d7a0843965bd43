package diagnosis

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// bundleTimeout is how long another node may take to send the next part of its files.
	bundleTimeout = 30 * time.Second
	// bundleChunkSize is the maximum number of file bytes in one message.
	bundleChunkSize = 256 << 10
)

// bundleStream carries the files of a bug report to the caller.
type bundleStream = grpc.ServerStreamingServer[sentinelv1.CollectBundleResponse]

// CollectBundle streams the files of a bug report: first this node's, then those of each other
// node. If a file or a node fails, the error is reported in the stream, and the stream continues.
func (s *Service) CollectBundle(req *sentinelv1.CollectBundleRequest, stream bundleStream) error {
	if err := s.sendOwnBundle(stream); err != nil || req.GetOwnOnly() {
		return err
	}
	st, self := s.node.State(), s.node.Status().RaftID
	for _, v := range st.Servers() {
		if v.ID == self {
			continue
		}
		if err := s.relayBundle(st, v.ID, stream); err != nil {
			return err
		}
	}
	return nil
}

// relayBundle forwards the files of another node to the caller. A failure of that node is reported
// in the stream, so a returned error always concerns the caller's stream.
func (s *Service) relayBundle(st *raftfsm.State, id string, to bundleStream) error {
	missing := func(why string) error {
		return to.Send(&sentinelv1.CollectBundleResponse{NodeId: st.NodeName(id), Error: why})
	}
	conn, err := s.node.NodeConn(to.Context(), id)
	if err != nil {
		return missing(api.DescribeCallError(err, examineTimeout))
	}
	ctx, giveUp := context.WithCancel(to.Context())
	defer giveUp()
	limit := s.node.Status().Delays.ForExchange(examineTimeout)
	silence := time.AfterFunc(limit, giveUp)
	defer silence.Stop()
	from, err := sentinelv1.NewDiagnoseServiceClient(conn).CollectBundle(ctx,
		&sentinelv1.CollectBundleRequest{OwnOnly: true})
	if err != nil {
		return missing(api.DescribeCallError(err, examineTimeout))
	}
	for {
		part, err := from.Recv()
		silence.Stop()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case to.Context().Err() != nil:
			return to.Context().Err()
		case ctx.Err() != nil:
			return missing(fmt.Sprintf("no response within %v", limit))
		case err != nil:
			return missing(api.DescribeCallError(err, examineTimeout))
		}
		if err := to.Send(part); err != nil {
			return err
		}
		limit = bundleTimeout
		silence.Reset(limit)
	}
}

// sendOwnBundle streams this node's files: those of the API, its examination, and those of the
// process.
func (s *Service) sendOwnBundle(to bundleStream) error {
	files := append(s.api.BundleFiles(), api.BundleFile{Name: "examination.json", Write: func(w io.Writer) error {
		_, err := w.Write(append(sentinelv1.JSON(s.examineSelf(to.Context(), nil)), '\n'))
		return err
	}})
	if s.process != nil {
		files = append(files, s.process.BundleFiles()...)
	}
	id := s.node.Status().NodeID
	for _, f := range files {
		var text bytes.Buffer
		last := &sentinelv1.CollectBundleResponse{NodeId: id, Name: f.Name}
		if err := f.Write(&text); err != nil {
			last.Error = api.ShortenReason(err.Error())
		}
		for part := range slices.Chunk(text.Bytes(), bundleChunkSize) {
			if err := to.Send(&sentinelv1.CollectBundleResponse{NodeId: id, Name: f.Name, Data: part}); err != nil {
				return err
			}
		}
		if text.Len() > 0 && last.Error == "" {
			continue
		}
		if err := to.Send(last); err != nil {
			return err
		}
	}
	return nil
}
