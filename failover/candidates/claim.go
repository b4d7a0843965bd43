package candidates

import (
	"fmt"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
)

// BestRelation returns how the data of the best of a selection is related to the group's; None where there is none.
func BestRelation(v observed.View, sel Selection) lineage.Relation {
	in, _ := v.Master.Instance(sel.Best)
	i, _ := v.Info(sel.Best)
	if !sel.OK || i == nil {
		return lineage.None
	}
	return lineage.Classify(v, in, i).Relation
}

// ReappointReasons say why the committed master is to be it again, by how its data is related to the group's.
var ReappointReasons = map[lineage.Relation]string{
	lineage.Current:    "it has all the data that the other instances have",
	lineage.FromAOF:    "its AOF has the data",
	lineage.Superseded: "no instance has newer data",
	lineage.Older:      "no instance has newer data",
	lineage.Empty:      "no instance has any data",
}

// ReappointRelation returns how the data of the committed master, which says that it is a replica, is related to the group's; None where it cannot be the master again.
func ReappointRelation(v observed.View, master *detector.Info) lineage.Relation {
	switch {
	case lineage.HasOutsideData(v, v.Master.Address, master), v.Master.Unverified && master.Priority == 0:
		return lineage.None
	case lineage.HasAllData(v, master):
		return lineage.Current
	case master.Priority == 0:
		return lineage.None
	}
	return lineage.FallbackRelation(v, v.MasterRecord(), master)
}

// ReappointObstacle returns why only an operator can make the committed master one again that is a replica; "" where the cluster may.
func ReappointObstacle(v observed.View, master *detector.Info) string {
	if _, is := lineage.OutsideMaster(v, v.Master.Address, master); is {
		return fmt.Sprintf("its data comes from a master outside group %s", v.Master.Name)
	}
	if master.Priority == 0 && v.Master.Unverified {
		return "its replica-priority is 0"
	}
	if master.Keys == 0 && ReappointRelation(v, master) == lineage.None && !lineage.NoneHasData(v) {
		return "it is empty, and a resync from it would erase any data on the other instances"
	}
	return ""
}

// HoldObstacle returns why a hold keeps a group that may leave it from failing over; "" where it does not.
func HoldObstacle(v observed.View, sel Selection) string {
	m := v.Master
	switch {
	case m.Hold == nil:
		return ""
	case !bestHasCurrentData(v, sel):
		return "the master is held, and no replica is known to have its current data: " + m.Hold.Reason
	case m.IsODown() && m.Hold.SinceMs >= m.ODownAtMs && len(lineage.OtherMasters(v)) > 0: // it was held because of one that serves in the place of the dead one
		return "the master is held: " + m.Hold.Reason
	}
	return ""
}

// holdLevel is the feature level from which the state machine lets a group that is held fail over.
const holdLevel = 5

// HoldEndsIfMasterDown reports whether a hold would protect nothing once the master is down.
func HoldEndsIfMasterDown(v observed.View) bool {
	m := v.Master
	return m.Hold != nil && m.Pause == nil && !m.Restored && v.State.FeatureLevel() >= holdLevel
}

// bestHasCurrentData reports whether the best of a selection has the master's present history.
func bestHasCurrentData(v observed.View, sel Selection) bool {
	return BestRelation(v, sel) == lineage.Current
}
