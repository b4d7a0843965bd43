// Package ports opens the ports of sentineld and limits their connections.
package ports
