package client_test

import (
	"log"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestExample_ReopensABlockedScope(t *testing.T) {
	t.Parallel()
	sidecar := sidecartest.Start(t, sidecartest.Options{})
	sidecar.Authority.Block(prod(t), effect.Effect{ID: "01JF8Z6M0000000000000EFF01", Provider: "tracker", Operation: "PUT /plans/prod", State: effect.Unknown})
	c, err := client.Dial(sidecar.Socket)
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Acquire(within(t), prod(t))
	require.ErrorContains(t, err, "blocked")

	require.NoError(t, reconcile(within(t), c, prod(t)))

	_, err = c.Acquire(within(t), prod(t))
	require.NoError(t, err)
}

// example stands in for the test that an example has not got.
type example struct{ cleanups []func() }

func (e *example) Cleanup(f func())          { e.cleanups = append(e.cleanups, f) }
func (e *example) Errorf(f string, a ...any) { log.Printf(f, a...) }
func (e *example) Fail()                     {}
func (e *example) FailNow()                  { panic("example failed") }
func (e *example) Failed() bool              { return false }
func (e *example) Helper()                   {}
func (e *example) Logf(string, ...any)       {}
func (e *example) Name() string              { return "example" }

// close runs the cleanups, the last first.
func (e *example) close() {
	for _, v := range slices.Backward(e.cleanups) {
		v()
	}
}
