package ctl

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func addr(host string, port uint32) *sentinelv1.Address {
	return &sentinelv1.Address{Host: host, Port: port}
}

func at(ms int64) *timestamppb.Timestamp {
	return timestamppb.New(time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC).Add(time.Duration(ms) * time.Millisecond))
}

// sample returns a cluster with an example of every kind of data.
func sample() *cluster {
	quorum, downAfter, user := int32(2), int64(5000), "sentinel"
	options := &sentinelv1.MasterOptions{
		Quorum: &quorum, DownAfterMs: &downAfter, AuthUser: &user, AuthPassSet: true,
		RenameCommand: map[string]string{"config": "CFG", "bgsave": "BG"},
	}
	follows := func(port uint32, up bool, lag int64) *sentinelv1.Observation {
		return &sentinelv1.Observation{
			Connected: true, InfoAgeMs: 120, Follows: addr("10.0.0.1", port), LinkUp: up, LagBytes: lag,
			OffsetBytes: 9007199254740993,
			Priority:    100, PingMs: 0.25, LinkDownMs: map[bool]int64{true: 0, false: 12500}[up], Version: "7.0.15",
		}
	}
	cache := &sentinelv1.Master{
		Name: "cache", Address: addr("10.0.0.1", 6379), Epoch: 3, Revision: 40,
		Status:  sentinelv1.MasterStatus_MASTER_STATUS_OK,
		Options: options, Voters: 3, ReplicaCount: 2, HistoryCount: 1,
		Instances: []*sentinelv1.Instance{
			{Address: addr("10.0.0.1", 6379), Role: sentinelv1.Role_ROLE_MASTER, State: "ok"},
			{
				Address: addr("10.0.0.2", 6379), Role: sentinelv1.Role_ROLE_REPLICA, State: "ok",
				Observation: follows(6379, true, 0),
			},
			{
				Address: addr("fe80::1", 6380), Role: sentinelv1.Role_ROLE_REPLICA, State: "link-down",
				Observation: follows(6379, false, 12_345_678),
				Votes:       []*sentinelv1.Vote{{NodeId: "n1", Cause: sentinelv1.Cause_CAUSE_TIMEOUT}},
			},
		},
	}
	queue := &sentinelv1.Master{
		Name: "queue-with-a-longer-name", Address: addr("fe80::2", 7000),
		Status:  sentinelv1.MasterStatus_MASTER_STATUS_SDOWN,
		Options: &sentinelv1.MasterOptions{Quorum: &quorum}, Voters: 3, DownVotes: 1,
		Pause: &sentinelv1.Pause{Actor: "op", Reason: "kernel\x1b[2J update", Since: at(0)},
	}
	done := &sentinelv1.Failover{
		OperationId: "OP1", Master: "cache", Epoch: 3, Kind: sentinelv1.FailoverKind_FAILOVER_KIND_AUTOMATIC,
		From: addr("10.0.0.3", 6379), To: addr("10.0.0.1", 6379), Switched: true,
		Reason:   "objectively down, 2 of 2 votes",
		Outcome:  sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED,
		LossKind: sentinelv1.LossKind_LOSS_KIND_LOWER_BOUND, LossBytes: new(int64(4200)),
		KeptWrites: "14 commands, 900 bytes, on n2 in /var/lib/sentineld/lost-writes/cache-3-10.0.0.3-6379-4100.resp",
		KeptFiles:  []string{"/var/lib/sentineld/lost-writes/cache-3-10.0.0.3-6379-4100.resp"},

		LastInSyncAt:    at(-6000),
		LossDescription: "at least 4200 B, at most 8 s before the switch (last seen in sync at 11:59:54 UTC)",
		LeaderNodeId:    "n2", BegunAt: at(1001), SwitchedAt: at(1012), EndedAt: at(1040), BegunRevision: 30,
		SwitchedRevision: 31, EndedRevision: 34,
		Votes: []*sentinelv1.FailoverVote{
			{NodeId: "n1", Cause: sentinelv1.Cause_CAUSE_REFUSED, Since: at(0), ReportedAt: at(1000)},
		},
		Candidates: []*sentinelv1.Candidate{
			{
				Address: addr("10.0.0.1", 6379), Chosen: true, OffsetBytes: 900, Priority: 100, AgeMs: 3,
				BehindBytes: 0, BehindMs: 1003,
			},
			{
				Address: addr("10.0.0.2", 6379), Rejection: "OFFSET", Detail: "14 bytes behind", OffsetBytes: 886,
				Priority: 100, AgeMs: 3, BehindBytes: 14, BehindMs: -1,
			},
		},
		Steps: []*sentinelv1.Step{{Name: "promote", Instance: addr("10.0.0.1", 6379), AtMs: 3.25, TookMs: 1.5}},
	}
	return &cluster{
		masters: []*sentinelv1.Master{cache, queue}, failovers: []*sentinelv1.Failover{done}, quorumOK: true,
		changed: true,
		events: []*sentinelv1.Event{
			{
				Cursor: &sentinelv1.EventCursor{ClusterId: "c1", Index: 29}, Kind: "+sdown", At: at(1000),
				Master: "cache", NodeId: "n1",
				Cause: sentinelv1.Cause_CAUSE_REFUSED, Payload: "master cache 10.0.0.3 6379",
			},
			{
				Cursor: &sentinelv1.EventCursor{ClusterId: "c1", Index: 31, Ordinal: 1}, Kind: "+switch-master",
				At: at(1012), Master: "cache",
				Payload: "cache 10.0.0.3 6379 10.0.0.1 6379",
			},
		},
		status: &sentinelv1.GetStatusResponse{
			ClusterId: "c1", ClusterName: "sentineld", Revision: 42, AgeMs: 12, NodeId: "n1",
			Role:         sentinelv1.NodeRole_NODE_ROLE_FOLLOWER,
			LeaderNodeId: "n2", Term: 4, CommitIndex: 43, AppliedIndex: 42, Members: 3, Voters: 3, Version: "v0.1.0",
			FsyncP50Ms: 1.25,
			Masters:    2, MastersOk: 1, MastersSdown: 1, MastersPaused: 1, Epoch: 3, Healthy: false,
			Problems:     []string{"queue is paused"},
			FeatureLevel: 1, Versions: []*sentinelv1.RunningVersion{
				{Version: "v0.1.0", FeatureLevel: 1, NodeIds: []string{"n1", "n2"}},
				{Version: "v0.2.0", FeatureLevel: 2, NodeIds: []string{"n3"}},
			},
			UptimeMs: 95_000, InstancesProbed: 5, Drained: []string{"n1"},
		},
		nodes: []*sentinelv1.Node{
			{
				NodeId: "n1", RaftId: "n1-aa", Voter: true, Self: true, Grpc: addr("10.0.1.1", 26479),
				Resp: addr("10.0.1.1", 26379),
				Raft: addr("10.0.1.1", 26579), Version: "v0.1.0", Votes: 1, Registered: true, Heard: new(true),
				LastContactMs: new(int64(40)),
				Role:          new(sentinelv1.NodeRole_NODE_ROLE_FOLLOWER), Term: new(uint64(4)),
				AppliedIndex: new(uint64(42)),
				LagEntries:   new(uint64(1)),
				UptimeMs:     new(int64(90_061_000)), InstancesProbed: new(uint32(5)),
				LastVerifiedMs: new(int64(12_000)),
				Drain:          &sentinelv1.Pause{Actor: "ada", Reason: "slow disk", Since: at(0)},
			},
			{
				NodeId: "n2", RaftId: "n2-bb", Voter: true, Leader: true, Grpc: addr("10.0.1.2", 26479),
				Raft: addr("10.0.1.2", 26579), Version: "v0.1.0", Registered: true, Heard: new(false),
				LastContactMs: new(int64(95_000)),
			},
			{RaftId: "n3-cc", Raft: addr("10.0.1.3", 26579)},
			{
				NodeId: "n4", RaftId: "n4-dd", Raft: addr("10.0.1.4", 26579), Grpc: addr("10.0.1.4", 26479),
				Registered: true, Version: "v0.1.0", Heard: new(true),
				LastContactMs: new(int64(0)), Role: new(sentinelv1.NodeRole_NODE_ROLE_OBSERVER), Term: new(uint64(4)),
				AppliedIndex: new(uint64(43)),
				LagEntries:   new(uint64(0)), UptimeMs: new(int64(7_000)), InstancesProbed: new(uint32(0)),
			},
		},
		explain: &sentinelv1.ExplainMasterResponse{
			ClusterId: "c1", Revision: 42, CanFailover: true, Winner: addr("10.0.0.2", 6379), NodeId: "n2",
			FromLeader: true,
			Candidates: []*sentinelv1.Candidate{
				{
					Address: addr("10.0.0.2", 6379), Chosen: true, OffsetBytes: 900, Priority: 100, AgeMs: 20,
					BehindBytes: 14, BehindMs: 320,
				},
				{
					Address: addr("fe80::1", 6380), Rejection: "LINK_DOWN", Detail: "link down for 12.5 s",
					OffsetBytes: 800, Priority: 100,
					AgeMs: -1, BehindBytes: -1, BehindMs: -1,
				},
			},
			PredictedLossKind: sentinelv1.LossKind_LOSS_KIND_LOWER_BOUND, PredictedLossBytes: new(int64(14)),
			MasterAgeMs:   35,
			WritesNeed:    []*sentinelv1.Address{addr("10.0.0.2", 6379), addr("fe80::1", 6380)},
			PlannedWinner: addr("10.0.0.2", 6379),
			PlannedCandidates: []*sentinelv1.Candidate{
				{
					Address: addr("10.0.0.2", 6379), Chosen: true, OffsetBytes: 900, Priority: 100, AgeMs: 20,
					BehindBytes: 14, BehindMs: 320,
				},
				{
					Address: addr("fe80::1", 6380), Rejection: "LINK_DOWN", Detail: "link down for 12.5 s",
					OffsetBytes: 800, Priority: 100,
					AgeMs: -1, BehindBytes: -1, BehindMs: -1,
				},
			},
			SwitchoverBlockers: []*sentinelv1.Blocker{
				{
					Code:   "master_busy",
					Detail: "master 10.0.0.1:6379 is running a FAILOVER command that sentineld did not send",
				},
			},
		},
	}
}

// sampleWithVerdict is like [sample], but its status also lists the paused master as a finding.
func sampleWithVerdict() *cluster {
	c := sample()
	c.status.Verdict = &sentinelv1.Verdict{
		Headline: "1 problem needs attention", Problems: 1, NeedOperator: 1,
		Findings: []*sentinelv1.Finding{{
			Severity: sentinelv1.Severity_SEVERITY_PROBLEM, Code: "paused", Master: "queue",
			What: "is paused", Text: "queue is paused", ClientsFailing: new(false),
		}},
	}
	return c
}
