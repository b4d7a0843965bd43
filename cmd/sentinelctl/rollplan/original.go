package rollplan

import (
	"fmt"
	"net"
	"strings"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// OriginalMasters returns [Options.First] for a resumed rolling restart, whose operation IDs begin with prefix. history
// is newest first. If an operator has moved a master, the switchovers before that move are not undone.
func OriginalMasters(history []*sentinelv1.Failover, prefix string) map[string]string {
	first, movedByOperator := map[string]string{}, map[string]bool{}
	for _, f := range history {
		switch name, from := f.GetMaster(), f.GetFrom(); {
		case movedByOperator[name]:
		case strings.HasPrefix(f.GetOperationId(), prefix):
			first[name] = net.JoinHostPort(from.GetHost(), fmt.Sprint(from.GetPort()))
		case f.GetSwitched() && f.GetKind() != sentinelv1.FailoverKind_FAILOVER_KIND_AUTOMATIC:
			movedByOperator[name] = true
		}
	}
	return first
}
