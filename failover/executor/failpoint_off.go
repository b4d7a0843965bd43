//go:build !failpoints

package executor

import "github.com/raftsentinel/raftsentinel/failover/procedure"

func hit(procedure.Point) {}
