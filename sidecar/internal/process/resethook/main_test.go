package resethook_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/process/resethook"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// asSidecar makes this binary a process that runs the hook which its arguments
// are, and nothing else.
const asSidecar = "FORGEYARD_TEST_SIDECAR"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == resethook.SuperviseCommand {
		code, err := resethook.Supervise(os.Args[2:], os.Environ())
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(99)
		}
		os.Exit(code)
	}
	if os.Getenv(asSidecar) != "" {
		match, err := scope.ParsePattern("acme/device:*")
		if err != nil {
			panic(err)
		}
		s, err := scope.Parse("acme/device:pixel-7")
		if err != nil {
			panic(err)
		}
		c := resethook.New(resethook.Config{
			Hooks:      []resethook.Hook{{Match: match, Command: os.Args[1:], Timeout: time.Hour}},
			Clock:      clock.System(),
			Log:        zap.NewNop(),
			Registerer: prometheus.NewRegistry(),
		})
		c.Clean(context.Background(), ownership.Term{Scope: s})
		os.Exit(0)
	}
	os.Exit(m.Run())
}
