package doctor

import (
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func proxiedReplicaCases() []findingCase {
	announces := func(value string) func(*scene) { return func(s *scene) { s.Options.AnnounceProxy = value } }
	connectedTo := func(host string, port int) func(*scene) {
		return func(s *scene) {
			s.replica.Info.MasterHost, s.replica.Info.MasterPort, s.replica.Info.MasterLinkUp = host, port, true
		}
	}
	listed := func(s *scene) {
		s.master.Info.Replicas = append(s.master.Info.Replicas, detector.ReplicaLine{Addr: at("r2"), State: "online"})
	}
	refuses := func(s *scene) { s.replica = detector.Observation{Down: true, Cause: raftfsm.CauseRefused} }
	wasReached := func(s *scene) { s.Instances[1].RunID = "run" }
	balancer := announces("lb:6400")
	return []findingCase{
		{
			"a replica of the proxy", masterFindings(balancer, connectedTo("lb", 6400)), "replica_through_proxy",
			"get-master-addr m instead; redis-cli -h r2 -p 6379 REPLICAOF r1 6379; ",
		},
		{"a replica of the master", masterFindings(balancer, listed, connectedTo("r1", 6379)), "", ""},
		{"another name of the master", masterFindings(balancer, connectedTo("alias", 6379)), "", ""},
		{
			"an address that is listed twice",
			masterFindings(balancer, listed, listed),
			"replica_behind_proxy",
			"r2:6379",
		},
		{"listed twice, on a host without a node", masterFindings(announces("yes"), listed, listed), "", ""},
		{"listed twice, without announce-proxy", masterFindings(listed, listed), "", ""},
		{
			"a listed address without an instance", masterFindings(balancer, listed, refuses),
			"replica_behind_proxy", "",
		},
		{"a replica that has crashed", masterFindings(balancer, listed, refuses, wasReached), "instance_silent", ""},
	}
}
