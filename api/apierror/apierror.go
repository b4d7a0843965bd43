// Package apierror defines the error that the API returns over every protocol: a gRPC code, a
// machine-readable reason and a message.
package apierror

import (
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Domain is the domain of the ErrorInfo detail of every API error.
const Domain = "sentineld"

const reasonPrefix = "ERROR_REASON_"

// Error is a refused or failed request. All protocols use the same errors.
type Error struct {
	Code   codes.Code
	Reason sentinelv1.ErrorReason
	Text   string
	// Meta is sent as the metadata of the ErrorInfo detail.
	Meta map[string]string
}

func (e *Error) Error() string { return e.Text }

// GRPCStatus returns the gRPC status of the error, with the reason in an ErrorInfo detail.
func (e *Error) GRPCStatus() *status.Status {
	st := status.New(e.Code, e.Text)
	info := &errdetails.ErrorInfo{
		Reason: strings.TrimPrefix(e.Reason.String(), reasonPrefix), Domain: Domain, Metadata: e.Meta,
	}
	detailed, err := st.WithDetails(protoadapt.MessageV1Of(info))
	if err != nil {
		return st
	}
	return detailed
}

// ReasonOf returns the reason of an API error, whether it was created locally or received over
// gRPC. For any other error it returns the unspecified reason.
func ReasonOf(err error) sentinelv1.ErrorReason {
	return sentinelv1.ErrorReason(sentinelv1.ErrorReason_value[reasonPrefix+errorInfo(err).GetReason()])
}

// MetaOf returns one metadata value of an API error, or "" if the error does not have the key.
func MetaOf(err error, key string) string { return errorInfo(err).GetMetadata()[key] }

// errorInfo returns the ErrorInfo detail of an API error, or nil if err has none.
func errorInfo(err error) *errdetails.ErrorInfo {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == Domain {
			return info
		}
	}
	return nil
}

// maxTextBytes limits the message of an error, because gRPC may send the message in a header.
const maxTextBytes = 1024

// New returns an error with a formatted message, which is shortened if it is too long.
func New(code codes.Code, reason sentinelv1.ErrorReason, format string, args ...any) *Error {
	return &Error{Code: code, Reason: reason, Text: text.Shorten(fmt.Sprintf(format, args...), maxTextBytes)}
}

// Invalid returns an InvalidArgument error with a formatted message.
func Invalid(format string, args ...any) *Error {
	return New(codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, format, args...)
}

// MasterNotFound returns the error for an unknown master.
func MasterNotFound(name string) *Error {
	return New(codes.NotFound, sentinelv1.ErrorReason_ERROR_REASON_MASTER_NOT_FOUND, "no master named %s", Echo(name))
}

// MaxEcho limits how many bytes of a caller's input an error message repeats.
const MaxEcho = 128

// Echo shortens and quotes a caller's input for use in an error message.
func Echo(word string) string { return strconv.Quote(text.Shorten(word, MaxEcho)) }
