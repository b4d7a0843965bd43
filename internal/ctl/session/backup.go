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
	resp, err := readWithFallback(ctx, r, func(first context.Context, c *client.Client, consistency sentinelv1.Consistency) (*backupDownload, error) {
		return r.downloadBackup(ctx, first, c, consistency)
	})
	if err != nil {
		return nil, err
	}
	return resp.data, nil
}

func (r *Reader) downloadBackup(ctx, first context.Context, c *client.Client, consistency sentinelv1.Consistency) (*backupDownload, error) {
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
	stream, err := sentinelv1.NewClusterServiceClient(c).CreateBackup(call, &sentinelv1.CreateBackupRequest{Consistency: consistency})
	if err != nil {
		return nil, failed(err)
	}
	out := &backupDownload{}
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
			out.chunkTimer = time.AfterFunc(r.session.Settings.Timeout, func() { cancel(context.DeadlineExceeded) })
			defer out.chunkTimer.Stop()
		} else if out.chunkTimer != nil {
			out.chunkTimer.Reset(r.session.Settings.Timeout)
		}
	}
}

// backupDownload is a backup as it came.
type backupDownload struct {
	data  []byte
	ageMs int64
	// chunkTimer ends the wait for the next piece.
	chunkTimer *time.Timer
}

// GetAgeMs is how old the state was.
func (f *backupDownload) GetAgeMs() int64 { return f.ageMs }
