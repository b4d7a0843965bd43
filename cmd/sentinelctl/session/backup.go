package session

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Backup downloads a backup into memory, without verifying it. The request timeout applies to each
// chunk, not to the whole download.
func (r *Reader) Backup(ctx context.Context) ([]byte, error) {
	resp, err := readWithFallback(
		ctx,
		r,
		func(first context.Context, c grpc.ClientConnInterface, how sentinelv1.Consistency) (*backupDownload, error) {
			return r.downloadBackup(ctx, first, c, how)
		},
	)
	if err != nil {
		return nil, err
	}
	return resp.data, nil
}

// downloadBackup makes one attempt to download a backup. ctx limits the whole download, and the
// parameter first limits only the wait for the first chunk. The request timeout limits the wait for
// each later chunk.
func (r *Reader) downloadBackup(
	ctx, first context.Context,
	c grpc.ClientConnInterface,
	consistency sentinelv1.Consistency,
) (*backupDownload, error) {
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
	stream, err := sentinelv1.NewClusterServiceClient(c).CreateBackup(call,
		&sentinelv1.CreateBackupRequest{Consistency: consistency})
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

// backupDownload holds the chunks of a backup that have been received.
type backupDownload struct {
	data  []byte
	ageMs int64
	// chunkTimer cancels the download if the next chunk is late.
	chunkTimer *time.Timer
}

// GetAgeMs returns the age of the state in the backup, in milliseconds.
func (f *backupDownload) GetAgeMs() int64 { return f.ageMs }
