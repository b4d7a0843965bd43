package apierror

import (
	"cmp"

	"google.golang.org/grpc/status"
)

// ForceHint ends the message of a refusal that the force option overrides.
const ForceHint = " (force overrides)"

// WithoutHintKey is the metadata key of the message of a refusal without its [ForceHint].
const WithoutHintKey = "message_without_hint"

// MessageWithoutHint returns the message of an error without its [ForceHint], for a protocol that
// has no force option.
func MessageWithoutHint(err error) string {
	return cmp.Or(MetaOf(err, WithoutHintKey), status.Convert(err).Message())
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
