package apierror

import (
	"strings"

	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
)

// ForceHint ends the message of a refusal that the force option overrides.
const ForceHint = frozen.ForceHint

// WithoutHintKey is the metadata key of the message of a refusal without its [ForceHint].
const WithoutHintKey = "message_without_hint"

// MessageWithoutHint returns the message of an error without its [ForceHint], for a protocol that
// has no force option.
func MessageWithoutHint(err error) string {
	if message := MetaOf(err, WithoutHintKey); message != "" {
		return message
	}
	// The error may come from an older leader.
	return strings.TrimSuffix(status.Convert(err).Message(), frozen.ForceHint)
}

// AsRefusal appends "nothing was changed" and then hint to the message, and returns e. If hint is
// [ForceHint], the message without the hint is also stored in the metadata.
func (e *Error) AsRefusal(hint string) *Error {
	e.Text += ": nothing was changed"
	if hint == ForceHint {
		if e.Meta == nil {
			e.Meta = map[string]string{}
		}
		e.Meta[WithoutHintKey] = e.Text
	}
	e.Text += hint
	return e
}
