package session

import (
	"context"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// recordTimeout limits how long a command waits for a record that is not part of its own work.
const recordTimeout = 2 * time.Second

// RecordBackup records a successful backup of a master's data, or of the cluster state if master is empty. A
// failure causes only a warning.
func (s *Session) RecordBackup(ctx context.Context, master string) {
	host, _ := os.Hostname() // The record is useful without a host.
	host = strings.ToValidUTF8(host, "?")
	const impact = "the backup succeeded, but the cluster has not recorded it and may report it as overdue"
	s.record(ctx, impact, func(ctx context.Context) (err error) {
		if master == "" {
			_, err = s.API.RecordStateBackup(ctx, &sentinelv1.RecordStateBackupRequest{Host: host})
		} else {
			_, err = s.API.RecordDataBackup(ctx, &sentinelv1.RecordDataBackupRequest{Name: master, Host: host})
		}
		return err
	})
}

// RecordRotation records the start or the end of a password rotation. A failure causes only a warning.
func (s *Session) RecordRotation(ctx context.Context, master, user string, ended bool) {
	const impact = "the cluster has not recorded this step, so status may be wrong about the rotation " +
		"until you repeat the command"
	s.record(ctx, impact, func(ctx context.Context) error {
		_, err := s.API.RecordRotation(ctx, &sentinelv1.RecordRotationRequest{Name: master, User: user, Ended: ended})
		return err
	})
}

// record prints no warning if the cluster is too old for the record, because it then reports nothing either.
func (s *Session) record(ctx context.Context, impact string, send func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	err := send(ctx)
	if err == nil || status.Code(err) == codes.Unimplemented ||
		apierror.ReasonOf(err) == sentinelv1.ErrorReason_ERROR_REASON_FEATURE_LEVEL {
		return
	}
	s.console.Noticef("warning: %s: %s", impact, exit.Message(err))
}
