package raftfsm

import (
	"fmt"
	"log/slog"
)

const secretMask = "******"

// Secret is a password. Every formatter prints it as ******, and only [Secret.Reveal] returns its
// text.
type Secret struct{ text string }

// NewSecret wraps a password. The empty string means no password.
func NewSecret(text string) Secret { return Secret{text} }

// Reveal returns the password in plain text. Use it only to send the password to Redis or to store
// it in the replicated state.
func (s Secret) Reveal() string { return s.text }

// IsZero reports whether there is no password.
func (s Secret) IsZero() bool { return s.text == "" }

// String returns the mask.
func (s Secret) String() string { return secretMask }

// Format writes the mask for every verb, including %#v and %x.
func (s Secret) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(secretMask)) }

// MarshalText returns the mask for JSON and other encodings.
func (s Secret) MarshalText() ([]byte, error) { return []byte(secretMask), nil }

// LogValue returns the mask for log records.
func (s Secret) LogValue() slog.Value { return slog.StringValue(secretMask) }
