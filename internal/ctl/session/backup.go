package session

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// backup fetches a backup. Its first piece must come within the time of a request, and each further one within as much again.
func (r *Reader) Backup(ctx context.Context) ([]byte, error) {
	answer, err := ask(ctx, r, func(first context.Context, c *client.Client, how sentinelv1.Consistency) (*fetched, error) {
		return r.fetch(ctx, first, c, how)
	})
	if err != nil {
		return nil, err
	}
	return answer.data, nil
}

func (r *Reader) fetch(ctx, first context.Context, c *client.Client, how sentinelv1.Consistency) (*fetched, error) {
	call, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	begun := context.AfterFunc(first, func() { cancel(context.Cause(first)) })
	defer begun()
	failed := func(err error) error {
		if cause := context.Cause(call); cause != nil {
			return status.FromContextError(cause).Err()
		}
		return err
	}
	stream, err := sentinelv1.NewClusterServiceClient(c).CreateBackup(call, &sentinelv1.CreateBackupRequest{Consistency: how})
	if err != nil {
		return nil, failed(err)
	}
	out := &fetched{}
	for {
		part, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, failed(err)
		}
		out.ageMs = part.GetAgeMs()
		out.data = append(out.data, part.GetData()...)
		if begun() {
			out.next = time.AfterFunc(r.session.Settings.Timeout, func() { cancel(context.DeadlineExceeded) })
			defer out.next.Stop()
		} else if out.next != nil {
			out.next.Reset(r.session.Settings.Timeout)
		}
	}
}

// fetched is a backup as it came.
type fetched struct {
	data  []byte
	ageMs int64
	// next ends the wait for the next piece.
	next *time.Timer
}

// GetAgeMs is how old the state was.
func (f *fetched) GetAgeMs() int64 { return f.ageMs }
