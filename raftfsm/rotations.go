package raftfsm

import (
	"slices"
	"strings"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// maxRotations limits the unfinished rotations of one master.
const maxRotations = 100

// Rotation is a password rotation of a Redis user that has started and not finished.
type Rotation struct {
	Master, User string
	// SinceMs is in Unix milliseconds.
	SinceMs int64
}

// Rotations returns the unfinished rotations of a master in user order. The caller must not modify the slice.
func (s *State) Rotations(master string) []Rotation {
	rotations, _ := s.rotations.Get([]byte(master))
	return rotations
}

// recordRotation adds or removes a rotation. A repeated start keeps the time of the first.
func (d *draft) recordRotation(c *raftlogv1.RecordRotation) applyStatus {
	m, status := d.requireMaster(c.GetMaster())
	if m == nil {
		return status
	}
	if c.GetUser() == "" || len(c.GetUser()) > maxRecordedNameBytes {
		return refuse(InvalidArgument, "the user name must have 1 to %d bytes", maxRecordedNameBytes)
	}
	rotations := slices.Clone(d.s.Rotations(m.Name))
	i, known := slices.BinarySearchFunc(rotations, c.GetUser(), func(r Rotation, user string) int {
		return strings.Compare(r.User, user)
	})
	switch {
	case known != c.GetEnded():
		return accept()
	case known:
		rotations = slices.Delete(rotations, i, i+1)
	case len(rotations) >= maxRotations:
		return refuse(InvalidArgument, "master %s already has %d unfinished rotations", m.Name, maxRotations)
	default:
		rotations = slices.Insert(rotations, i, rotationOf(c))
	}
	if d.changed = true; len(rotations) == 0 {
		d.s.rotations, _, _ = d.s.rotations.Delete([]byte(m.Name))
	} else {
		d.s.rotations = insert(d.s.rotations, m.Name, rotations)
	}
	return accept()
}

func (r Rotation) record() *raftlogv1.RecordRotation {
	return &raftlogv1.RecordRotation{Master: r.Master, User: r.User, AtMs: r.SinceMs}
}

func rotationOf(c *raftlogv1.RecordRotation) Rotation {
	return Rotation{Master: c.GetMaster(), User: c.GetUser(), SinceMs: c.GetAtMs()}
}
