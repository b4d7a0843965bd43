// Package request validates the fields that several kinds of API request share, and supplies their
// defaults. Its errors are API errors.
package request

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"strings"
	"time"
	"unicode"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

const (
	// MaxDuration is the maximum duration of a pause or a maintenance.
	MaxDuration = 10 * 365 * 24 * time.Hour
	// MaxReason is the maximum length of a reason, in bytes.
	MaxReason = preflight.MaxReason
	// DefaultTimeout is the timeout of a unary call that has no deadline.
	DefaultTimeout = timing.Request
)

// Limits and default for the time that a switchover may take until its candidate is promoted.
const (
	minSwitchoverWait     = 100 * time.Millisecond
	defaultSwitchoverWait = 5 * time.Second
	maxSwitchoverWait     = time.Minute
)

// CheckText refuses a value that is longer than limit bytes, or that contains control or
// bidirectional formatting characters. Such characters could break or reorder a line of a log or a
// protocol.
func CheckText(field, value string, limit int) error {
	if len(value) > limit {
		return apierror.Invalid("%s: the value is %d bytes long; the limit is %d", field, len(value), limit)
	}
	if i := strings.IndexFunc(value, func(r rune) bool {
		return unicode.IsControl(r) || text.SetsDirection(r)
	}); i >= 0 {
		return apierror.Invalid("%s: control characters are not allowed (byte %d)", field, i)
	}
	return nil
}

// ParseMaxWait validates max_wait_ms of a switchover. Zero selects the default.
func ParseMaxWait(ms int64) (time.Duration, error) {
	switch {
	case ms == 0:
		return defaultSwitchoverWait, nil
	case ms < minSwitchoverWait.Milliseconds() || ms > maxSwitchoverWait.Milliseconds():
		return 0, apierror.Invalid("max_wait_ms: %d is not allowed; expected %d to %d, or 0 for the default of %d", ms,
			minSwitchoverWait.Milliseconds(),
			maxSwitchoverWait.Milliseconds(), defaultSwitchoverWait.Milliseconds())
	}
	return time.Duration(ms) * time.Millisecond, nil
}

// WithDeadline sets a deadline slightly before the caller's, so that the caller receives an
// informative error instead of its own timeout. Without a caller's deadline it uses
// DefaultTimeout.
func WithDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithTimeout(ctx, DefaultTimeout)
	}
	left := time.Until(deadline)
	return context.WithDeadline(ctx, deadline.Add(-min(left/10, 100*time.Millisecond)))
}

// NewOperationID returns a random operation ID.
func NewOperationID() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // rand.Read never fails.
	return hex.EncodeToString(id[:])
}

// FindMember finds a member by its node ID or Raft ID.
func FindMember(st *raftfsm.State, name string) (raftfsm.Server, bool) {
	for _, v := range st.Servers() {
		if v.ID == name || st.NodeName(v.ID) == name {
			return v, true
		}
	}
	return raftfsm.Server{}, false
}

// NodeNotFound returns the error for a name that [FindMember] does not find.
func NodeNotFound(name string) *apierror.Error {
	return apierror.New(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_NODE_NOT_FOUND, "no member named %s",
		apierror.Echo(name))
}
