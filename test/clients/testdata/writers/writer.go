// Usage: writer PREFIX sequential|concurrent
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

var _ net.Dialer // The block does not use this package with -default-settings.

func main() {
	// The guide's block, which defines client, replaces this line.
	write := func(n int) {
		outcome := map[string]any{"n": n}
		if err := client.Set(context.Background(), fmt.Sprintf("%s:%d", os.Args[1], n), n, 0).Err(); err != nil {
			outcome["error"] = fmt.Sprintf("%.60s", err)
		}
		outcome["at"] = float64(time.Now().UnixMicro()) / 1e6
		_ = json.NewEncoder(os.Stdout).Encode(outcome)
	}
	for n := 1; ; n++ {
		if os.Args[2] == "concurrent" {
			go write(n)
		} else {
			write(n)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
