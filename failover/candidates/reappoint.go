package candidates

import (
	"fmt"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
)

// BestRelation returns how the data of the selected replica relates to the group's data, or None if
// no replica was selected.
func BestRelation(v observed.View, sel Selection) lineage.Relation {
	in, _ := v.Master.Instance(sel.Best)
	i, _ := v.Info(sel.Best)
	if !sel.OK || i == nil {
		return lineage.None
	}
	return lineage.Classify(v, in, i).Relation
}

// ReappointReasons explains, for each result of [ReappointRelation], why the committed master is
// promoted again.
var ReappointReasons = map[lineage.Relation]string{
	lineage.Current:    "it has all the data that the other instances have",
	lineage.FromAOF:    "its AOF has the data",
	lineage.Superseded: "no instance has newer data",
	lineage.Older:      "no instance has newer data",
	lineage.Empty:      "no instance has any data",
}

// ReappointRelation classifies the data of a committed master that has become a replica. It returns
// None if that instance must not be promoted again automatically.
func ReappointRelation(v observed.View, master *detector.Info) lineage.Relation {
	excluded := !v.Master.MayEverPromote(v.Master.Address, master.Priority)
	switch {
	case lineage.HasOutsideData(v, v.Master.Address, master), v.Master.Unverified && excluded,
		lineage.HasReplacedData(v, v.MasterRecord(), master):
		return lineage.None
	case lineage.HasAllData(v, master):
		return lineage.Current
	case excluded:
		return lineage.None
	}
	return lineage.FallbackRelation(v, v.MasterRecord(), master)
}

// ReappointObstacle returns why only an operator may promote a committed master that has become a
// replica. It returns "" if there is no such reason.
func ReappointObstacle(v observed.View, master *detector.Info) string {
	if _, is := lineage.OutsideMaster(v, v.Master.Address, master); is {
		return fmt.Sprintf("its data comes from a master outside group %s", v.Master.Name)
	}
	if lineage.HasReplacedData(v, v.MasterRecord(), master) {
		return lineage.ReplacedDataReason
	}
	if v.Master.Unverified && !v.Master.MayEverPromote(v.Master.Address, master.Priority) {
		return "its replica-priority is 0"
	}
	if master.Keys == 0 && ReappointRelation(v, master) == lineage.None && !lineage.NoneHasData(v) {
		return "it is empty, and a resync from it would erase any data on the other instances"
	}
	return ""
}

// HoldObstacle returns why a hold prevents the failover even though the master is down: the
// selected replica does not have the master's current data, or another master has taken over. It
// returns "" if the group is not held, or if the failover may proceed.
func HoldObstacle(v observed.View, sel Selection) string {
	m := v.Master
	if m.Hold == nil {
		return ""
	}
	switch move, moved := lineage.ReplicaMoved(v); {
	case !bestHasCurrentData(v, sel):
		return "the master is held, and no replica is known to have its current data: " + m.Hold.Reason
	case moved && move.Proven:
		return "the master is held: " + m.Hold.Reason
	case m.IsODown() && m.Hold.SinceMs >= m.ODownAtMs && len(lineage.OtherMasters(v)) > 0:
		// the hold began because another master serves in place of the dead one
		return "the master is held: " + m.Hold.Reason
	}
	return ""
}

// HoldEndsIfMasterDown reports whether the group is held, and the hold would protect nothing once
// the master is down.
func HoldEndsIfMasterDown(v observed.View) bool {
	m := v.Master
	return m.Hold != nil && m.Pause == nil && !m.Restored
}

// bestHasCurrentData reports whether the selected replica has the master's current history.
func bestHasCurrentData(v observed.View, sel Selection) bool {
	return BestRelation(v, sel) == lineage.Current
}
