// Package procedure performs the steps that package failover chooses. Each step is written once, against
// interfaces for the instances, the Raft log and the clock. Package executor runs the procedures on real
// connections, and the scenarios and random schedules of package failover run them on simulated ones.
//
// The package starts no goroutine and reads no clock except through those interfaces, so a simulation is
// deterministic.
package procedure
