package render

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Enum is an enum's value as a word: FAILOVER_KIND_PLANNED is planned.
func Enum(v interface {
	protoreflect.Enum
	String() string
},
) string {
	prefix := strings.TrimSuffix(string(v.Descriptor().Values().ByNumber(0).Name()), "UNSPECIFIED")
	return strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(v.String(), prefix)), "_", "-")
}

// Age is a span of time: 350 ms, 12.5 s, 3m20s.
func Age(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.1f s", d.Seconds())
	}
	return d.Round(time.Second).String()
}

// Ago is how many milliseconds ago something was; below 0 is never.
func Ago(ms int64) string {
	if ms < 0 {
		return "never"
	}
	return Age(time.Duration(ms)*time.Millisecond) + " ago"
}

// Bytes is a number of bytes; negative is unknown.
func Bytes(n int64) string {
	switch {
	case n < 0:
		return "?"
	case n < 10_000:
		return fmt.Sprintf("%d B", n)
	case n < 10_000_000:
		return fmt.Sprintf("%.1f kB", float64(n)/1e3)
	}
	return fmt.Sprintf("%.1f MB", float64(n)/1e6)
}

// Time is a time in UTC, to the millisecond; empty for nil.
func Time(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return t.AsTime().UTC().Format("2006-01-02T15:04:05.000Z")
}

// Member is a member's part, and whether it is drained.
func Member(n *sentinelv1.Node) string {
	word := "non-voter"
	switch {
	case n.GetLeader():
		word = "leader"
	case n.GetVoter():
		word = "voter"
	case n.Role != nil:
		word = Enum(n.GetRole()) // joining, or an observer
	}
	if n.GetDrain() != nil {
		word += ", drained"
	}
	return word
}
