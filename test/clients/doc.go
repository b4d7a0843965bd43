// Package clients tests sentineld with unmodified Redis client libraries, job queues, redis-cli,
// redis_exporter and HAProxy. The clients write during crashes and manual failovers, and must
// recover automatically.
package clients
