package apierror

import (
	"strings"

	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
)

// ForceHint ends the text of a refusal that force overrides.
const ForceHint = frozen.ForceHint

// WithoutHintKey is the metadata key of the message of a refusal without its [ForceHint].
const WithoutHintKey = "message_without_hint"

// MessageWithoutHint returns the message of an error for a protocol that has no force option.
func MessageWithoutHint(err error) string {
	if message := MetaOf(err, WithoutHintKey); message != "" {
		return message
	}
	return strings.TrimSuffix(status.Convert(err).Message(), frozen.ForceHint) // the error may come from an older leader
}

// AsRefusal completes the text of an objection that is not overridden.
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
