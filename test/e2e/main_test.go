package e2e

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/programs"
)

// paths has the programs under test.
var paths struct {
	node string // sentineld, with failpoints
	ctl  string // sentinelctl
}

// namespaceEnv is set for a test that runs in namespaces of its own. Its value is the list of the
// two paths.
const namespaceEnv = "E2E_ENCLOSED"

func TestMain(m *testing.M) {
	if err := prepare(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func prepare() (err error) {
	flag.Parse()
	_ = os.Unsetenv("COLUMNS") // tests search the unwrapped output of sentinelctl
	// The number of labs is limited by slots. The limit of package testing must exceed the number
	// of tests: otherwise tests that wait for a slot would use it up, and the parallel subtests of
	// a test that has a slot could not start.
	if err := flag.Set("test.parallel", "256"); err != nil {
		return err
	}
	redis.SetLogger(&logging.VoidLogger{}) // go-redis logs every failed dial to a server that a test has killed
	if list := filepath.SplitList(os.Getenv(namespaceEnv)); len(list) == 2 {
		paths.node, paths.ctl = list[0], list[1]
		return network.SettleIn()
	}
	if paths.node, err = programs.Sentineld("failpoints"); err != nil {
		return err
	}
	paths.ctl, err = programs.Sentinelctl()
	return err
}
