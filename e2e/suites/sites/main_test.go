package sites_test

import (
	"context"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/short"
	"github.com/forgeyard/concurrency/shared/clock"
)

const (
	waitTimeout = 2 * time.Minute // bounds what must happen soon
	atOnce      = "10"            // pairs of sites that run beside each other; they mostly wait
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == asJob {
		runJobCommand(os.Args[2])
		return
	}
	short.ExitIfSet() // It parses the flags, so atOnce overrides -parallel.
	if err := flag.Set("test.parallel", atOnce); err != nil {
		panic(err) // The flag is the testing package's own.
	}
	fixture.Main(m)
}

// longFreeze is a pause of the machine after which a site may have come back.
const longFreeze = 2400 * time.Millisecond

// sleep lets time pass where that is what a test is about. It reports whether ctx has lasted.
func sleep(ctx context.Context, d time.Duration) bool {
	return clock.Wait(ctx, clock.System(), d) == nil && ctx.Err() == nil
}
