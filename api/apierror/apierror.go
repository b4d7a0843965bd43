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

// Domain of every ErrorInfo.
const Domain = "sentineld"

const reasonPrefix = "ERROR_REASON_"

// Error is a refusal or failure, the same for every protocol.
type Error struct {
	Code   codes.Code
	Reason sentinelv1.ErrorReason
	Text   string
	// Meta travels in the ErrorInfo.
	Meta map[string]string
}

func (e *Error) Error() string { return e.Text }

// GRPCStatus is what gRPC sends.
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

// ReasonOf reads the reason back from an error of this API, local or received; unspecified where there is none.
func ReasonOf(err error) sentinelv1.ErrorReason {
	return sentinelv1.ErrorReason(sentinelv1.ErrorReason_value[reasonPrefix+errorInfo(err).GetReason()])
}

// MetaOf reads what an error of this API says beside its reason; "" where it says nothing of that.
func MetaOf(err error, key string) string { return errorInfo(err).GetMetadata()[key] }

// errorInfo is nil where there is none.
func errorInfo(err error) *errdetails.ErrorInfo {
	for _, d := range status.Convert(err).Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == Domain {
			return info
		}
	}
	return nil
}

// maxTextBytes bounds an error's text, in bytes: an error may travel as a header, and nobody reads more.
const maxTextBytes = 1024

func New(code codes.Code, reason sentinelv1.ErrorReason, format string, args ...any) *Error {
	return &Error{Code: code, Reason: reason, Text: text.Shorten(fmt.Sprintf(format, args...), maxTextBytes)}
}

func Invalid(format string, args ...any) *Error {
	return New(codes.InvalidArgument, sentinelv1.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, format, args...)
}

// MaxEcho bounds what an error repeats of a caller's words, in bytes.
const MaxEcho = 128

// echo is a caller's word as an error repeats it.
func Echo(word string) string { return strconv.Quote(text.Shorten(word, MaxEcho)) }
