package api

import (
	"context"
	"errors"
	"log/slog"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/request"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ShortenReason cuts a text to the maximum length of a reason.
func ShortenReason(s string) string { return text.Shorten(s, request.MaxReason) }

func masterNotFound(name string) *apierror.Error { return apierror.MasterNotFound(name) }

// refusalCodes maps the refusal codes of the state machine to gRPC codes and API reasons.
var refusalCodes = map[raftfsm.Code]struct {
	code   codes.Code
	reason sentinelv1.ErrorReason
}{
	raftfsm.NotFound:        {codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND},
	raftfsm.DuplicateName:   {codes.AlreadyExists, sentinelv1.ErrorReason_ERROR_REASON_DUPLICATE_MASTER},
	raftfsm.AddressTaken:    {codes.AlreadyExists, sentinelv1.ErrorReason_ERROR_REASON_ADDRESS_TAKEN},
	raftfsm.InvalidArgument: {codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT},
	raftfsm.StaleBase:       {codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT},
	raftfsm.StaleGeneration: {codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT},
	raftfsm.StaleRevision:   {codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH},
	raftfsm.StaleEpoch:      {codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT},
	raftfsm.NotDown:         {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_DOWN},
	raftfsm.Paused:          {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_PAUSED},
	raftfsm.InProgress:      {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_FAILOVER_IN_PROGRESS},
	raftfsm.MasterDown:      {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_DOWN},
	raftfsm.Cooldown:        {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_DOWN},
	raftfsm.BadCandidate:    {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NO_GOOD_REPLICA},
	raftfsm.Removed:         {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_REMOVED},
	raftfsm.UnknownNode:     {codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_NODE_NOT_FOUND},
	raftfsm.LevelTooHigh:    {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_FEATURE_LEVEL},
	raftfsm.Unsettled:       {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_MASTER_UNSETTLED},
	raftfsm.AlreadyFounded:  {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT},
	raftfsm.Duplicate:       {codes.AlreadyExists, sentinelv1.ErrorReason_ERROR_REASON_DUPLICATE_NODE},
	raftfsm.StaleTerm:       {codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT},
	raftfsm.TooMany:         {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT},
	raftfsm.Fenced:          {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT},
	raftfsm.NotEmpty:        {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT},
	raftfsm.ForeignCluster:  {codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT},
}

// refusalError converts a refusal by the state machine to an API error.
func refusalError(r raftfsm.Refusal) error {
	mapped, ok := refusalCodes[r.Code]
	if !ok {
		return apierror.New(codes.Internal, sentinelv1.ErrorReason_ERROR_REASON_INTERNAL, "%v", r)
	}
	return apierror.New(mapped.code, mapped.reason, "%v", r)
}

// errorMapper converts the errors of a [Node] to API errors.
type errorMapper struct {
	classify func(error) Failure
	log      *slog.Logger
}

// readError converts the error of a read, or of another step that cannot have changed anything. If
// no majority was found, the message suggests LOCAL consistency.
func (em *errorMapper) readError(err error) error {
	return em.noChangeError(err, ", or read with LOCAL consistency")
}

// noChangeError converts the error of a request that is known to have changed nothing. If no
// majority was found, hint is appended to the message. Unexpected errors are logged and become
// Internal errors.
func (em *errorMapper) noChangeError(err error, hint string) error {
	if r, ok := errors.AsType[raftfsm.Refusal](err); ok {
		return refusalError(r)
	}
	switch em.classify(err) {
	case FailureNoLeader:
		return apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NO_LEADER,
			"no leader with a majority was found; nothing was changed. Try again%s", hint)
	case FailureLoading:
		return apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_LOADING,
			"this node has not caught up with its cluster, or needs a repair; try another node")
	case FailureRemoved:
		return nodeRemovedError()
	case FailureRefused:
		return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_CONFLICT,
			"%v: nothing was changed", err)
	case FailureUnknownOutcome, FailureOther:
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return apierror.New(codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_TIMEOUT,
			"a majority of the nodes did not respond in time; nothing was changed. Try again%s", hint)
	case errors.Is(err, context.Canceled):
		return apierror.New(codes.Canceled, sentinelv1.ErrorReason_ERROR_REASON_TIMEOUT,
			"the client canceled the request; nothing was changed")
	case isStatusError(err):
		return err
	}
	em.log.Error("call failed", "error", err)
	return apierror.New(codes.Internal, sentinelv1.ErrorReason_ERROR_REASON_INTERNAL, "%v", err)
}

func nodeRemovedError() error {
	return apierror.New(codes.Unavailable, sentinelv1.ErrorReason_ERROR_REASON_NODE_REMOVED,
		"this node was removed from its cluster; try another node")
}

// changeError converts the error of a change whose command may have been sent. A timeout or
// cancellation then means that the outcome is unknown.
func (em *errorMapper) changeError(err error) error {
	unknown := em.classify(err) == FailureUnknownOutcome ||
		errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	if unknown {
		return unknownOutcomeError()
	}
	return em.noChangeError(err, "")
}

func unknownOutcomeError() error {
	return apierror.New(codes.DeadlineExceeded, sentinelv1.ErrorReason_ERROR_REASON_UNKNOWN_OUTCOME,
		"the request timed out, and the change may or may not have been applied; try again")
}

// isStatusError reports whether err is nil or already has a gRPC status, from this node or another.
func isStatusError(err error) bool {
	_, ok := status.FromError(err)
	return ok
}
