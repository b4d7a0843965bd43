package render

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Enum returns an enum value in lower case, without its prefix and with hyphens for underscores.
// For example, FAILOVER_KIND_PLANNED becomes "planned".
func Enum(v interface {
	protoreflect.Enum
	String() string
},
) string {
	prefix := strings.TrimSuffix(string(v.Descriptor().Values().ByNumber(0).Name()), "UNSPECIFIED")
	return strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(v.String(), prefix)), "_", "-")
}

// Age formats a duration, such as "350 ms", "12.5 s" or "3m20s".
func Age(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%.1f s", d.Seconds())
	}
	return d.Round(time.Second).String()
}

// Ago formats an age in milliseconds as text such as "12.5 s ago". A negative age is "never".
func Ago(ms int64) string {
	if ms < 0 {
		return "never"
	}
	return Age(time.Duration(ms)*time.Millisecond) + " ago"
}

// Bytes formats a size in decimal units: B, kB or MB. A negative size is unknown and is shown as
// "?".
func Bytes(n int64) string {
	if n < 0 {
		return "?"
	}
	return text.DecimalBytes(n)
}

// Time formats a time in UTC with milliseconds. It returns "" for nil.
func Time(t *timestamppb.Timestamp) string {
	if t == nil {
		return ""
	}
	return t.AsTime().UTC().Format("2006-01-02T15:04:05.000Z")
}

// Member returns a sentineld node's role in the Raft cluster, such as "leader" or "voter". It
// appends ", drained", ", diverged" or ", damaged" if they apply.
func Member(n *sentinelv1.Node) string {
	word := "non-voter"
	switch {
	case n.GetLeader():
		word = "leader"
	case n.GetVoter():
		word = "voter"
	case n.Role != nil && !n.GetDamaged():
		word = Enum(n.GetRole()) // The node is joining or is an observer.
	}
	if n.GetDrain() != nil {
		word += ", drained"
	}
	switch {
	case n.GetDamaged():
		word += ", damaged"
	case n.GetDiverged():
		word += ", diverged"
	}
	return word
}
