// Package lab is the fixture of every test and benchmark that runs real sentineld and Redis
// processes.
//
// A [Lab] owns processes and connections. In it, a [Cluster] is a set of sentineld nodes, and a
// [Group] is a Redis master with its replicas. A [Site] combines one group with the cluster, or the
// Redis Sentinels, that monitor it.
//
// Methods return errors, so that benchmarks can use them as well as tests. Checks such as
// [Cluster.Formed] and [Cluster.Settled] ask once and return why the condition does not apply yet;
// pass them to [Poll] to wait. Package writer has the client that tracks acknowledged writes, and
// package network has hosts and partitions.
package lab
