package doctor

import (
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
)

func portlessClientCases() []findingCase {
	onlineFor := func(d time.Duration) func(*scene) {
		return func(s *scene) {
			s.master.Info.PortlessHosts, s.master.InfoAt = []string{"10.0.0.9"}, now
			s.master.PortlessClients = detector.PortlessClients{"10.0.0.9": now.Add(-d)}
		}
	}
	movedToReplica := func(s *scene) {
		s.master, s.replica = s.replica, s.master
		s.master.Info.Role, s.replica.Info.Role = s.replica.Info.Role, s.master.Info.Role
	}
	return []findingCase{
		{"a lasting replication client", masterFindings(onlineFor(time.Minute)), "replication_client", "on 10.0.0.9"},
		{"a brief replication client", masterFindings(onlineFor(time.Second)), "", ""},
		{"a replication client of a replica", masterFindings(onlineFor(time.Minute), movedToReplica), "", ""},
	}
}
