package soak

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// churnOptions sets an option, restores its default and resets the master, for several masters that
// are down. Each change restarts their probes.
func churnOptions(ctx context.Context, l *fixture) (int, error) {
	const masters, changes = 20, 5
	return masters * changes, runConcurrently(masters, func(int) error {
		k := l.next()
		name := fmt.Sprintf("changed%d", k)
		if err := l.monitor(ctx, name, address(7, k)); err != nil {
			return err
		}
		for range changes {
			after := int64(600)
			_, set := l.nextNode().Admin.UpdateMaster(ctx,
				&sentinelv1.UpdateMasterRequest{Name: name, Options: &sentinelv1.MasterOptions{DownAfterMs: &after}})
			_, unset := l.nextNode().Admin.UpdateMaster(ctx,
				&sentinelv1.UpdateMasterRequest{
					Name: name, UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{"down_after_ms"}},
				})
			_, reset := l.nextNode().Admin.ResetMasters(ctx, &sentinelv1.ResetMastersRequest{Pattern: name})
			if err := errors.Join(set, unset, reset); err != nil {
				return err
			}
		}
		return l.remove(ctx, name)
	})
}
