package fakenode

import (
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// The methods in this file are shortcuts for the commands that the tests of several packages need.
// Each fails the test if its command is refused.

// SetVoters replaces the Raft configuration with one in which all members vote.
func (n *Node[Contact]) SetVoters(raftIDs ...string) {
	var servers []raftfsm.Server
	for _, id := range raftIDs {
		servers = append(servers, raftfsm.Server{ID: id, Address: "127.0.0.1:26579", Voter: true})
	}
	n.SetServers(servers...)
}

// Register records the name and addresses of a member. The member supports the feature level of
// this build.
func (n *Node[Contact]) Register(t testing.TB, member *raftlogv1.RegisterNode) {
	t.Helper()
	member.MaxLevel = raftfsm.Level
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: member}})
}

// SetFeatureLevel raises the feature level of the cluster. All members must be registered.
func (n *Node[Contact]) SetFeatureLevel(t testing.TB, level uint32) {
	t.Helper()
	n.MustCommit(t, &raftlogv1.Command{
		Op: &raftlogv1.Command_SetFeatureLevel{SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: level}},
	})
}

// Master returns a monitored master from the latest state.
func (n *Node[Contact]) Master(t testing.TB, name string) *raftfsm.Master {
	t.Helper()
	m, ok := n.State().Master(name)
	if !ok {
		t.Fatalf("master %s is not monitored", name)
	}
	return m
}

// ReportInstance records the role and run ID of an instance of a master, and adds the instance if
// it is new.
func (n *Node[Contact]) ReportInstance(
	t testing.TB,
	master string,
	instance raftfsm.Addr,
	role raftfsm.Role,
	runID string,
) {
	t.Helper()
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
		Master: master, Generation: n.Master(t, master).Generation,
		Instances: []*raftlogv1.InstanceFacts{{Address: instance.Proto(), Role: role, RunId: runID}},
	}}})
}

// ReportDown records that the member raftID considers an instance of a master down.
func (n *Node[Contact]) ReportDown(t testing.TB, raftID, master string, instance raftfsm.Addr, cause raftfsm.Cause) {
	t.Helper()
	member, _ := n.State().Node(raftID)
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_Report{Report: &raftlogv1.Report{
		Node: raftID, Base: member.ReportBase, Down: []*raftlogv1.Verdict{{
			Master: master, Instance: instance.Proto(), Generation: n.Master(t, master).Generation, Cause: cause,
			SinceMs: 1000,
		}},
	}}})
}

// RecordStep adds a step to the failover of a master that is in progress.
func (n *Node[Contact]) RecordStep(t testing.TB, master string, step *raftlogv1.Step) {
	t.Helper()
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_RecordStep{RecordStep: &raftlogv1.RecordStep{
		Master: master, Epoch: n.Master(t, master).Failover.Epoch, Step: step,
	}}})
}

// SwitchMaster makes the candidate of the failover in progress the master, and records the given
// steps.
func (n *Node[Contact]) SwitchMaster(t testing.TB, master string, steps ...*raftlogv1.Step) {
	t.Helper()
	f := n.Master(t, master).Failover
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_SwitchMaster{SwitchMaster: &raftlogv1.SwitchMaster{
		Master: master, Epoch: f.Epoch, From: f.From.Proto(), To: f.To.Proto(), Steps: steps,
	}}})
}

// EndFailover finishes the failover in progress. It fills in the Master and Epoch of end.
func (n *Node[Contact]) EndFailover(t testing.TB, master string, end *raftlogv1.EndFailover) {
	t.Helper()
	end.Master, end.Epoch = master, n.Master(t, master).Failover.Epoch
	n.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_EndFailover{EndFailover: end}})
}
