package sites_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/short"
	"github.com/forgeyard/concurrency/shared/clock"
)

const (
	waitTimeout = 2 * time.Minute // bounds what must happen soon
	atOnce      = "10"            // pairs of sites that run beside each other; they mostly wait
)

// The programs are built once for the test process, into the folder that TestMain removes.
var (
	scratch  string
	programs = sync.OnceValues(func() (string, error) { return cluster.Programs(scratch) })
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == asJob {
		runJobCommand(os.Args[2])
		return
	}
	short.ExitIfSet()
	dir, err := os.MkdirTemp("", "forgeyard-sites-")
	scratch = dir
	if err == nil {
		err = flag.Set("test.parallel", atOnce)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	os.RemoveAll(scratch)
	os.Exit(code)
}

// longFreeze is a pause of the machine after which a site may have come back.
const longFreeze = 2400 * time.Millisecond

// sleep lets time pass where that is what a test is about. It reports whether ctx has lasted.
func sleep(ctx context.Context, d time.Duration) bool {
	return clock.Wait(ctx, clock.System(), d) == nil && ctx.Err() == nil
}
