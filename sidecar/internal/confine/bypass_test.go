//go:build linux

package confine

import (
	"bufio"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
)

const (
	bypassStored = `{}`
	diskIsFull   = `{"error":"no space left on device"}`
	olderSidecar = ""
)

func newConfinedClient(t *testing.T, response string) sidecarClient {
	return newSidecarClient(Config{Mode: control.Confined, Socket: serveOneResponse(t, response), Holds: []Hold{{}}, Clock: clock.System()})
}

func TestSocketCall_PassesUnfencedOnlyAfterTheSidecarHasStoredThat(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, response string
		passes         bool
	}{
		{"stored", bypassStored, true},
		{"a sidecar of 0.9", olderSidecar, true},
		{"a full disk", diskIsFull, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			f := newSocketFixtureWith(t, false, func(n *Network) { n.sidecar = newConfinedClient(t, tt.response) })
			job := f.dial()
			_, _ = io.WriteString(job, "GET /containers/a/json HTTP/1.1\r\nHost: engine\r\n\r\n") // the run may have closed it
			_, err := http.ReadResponse(bufio.NewReader(job), nil)
			require.Equal(t, tt.passes, err == nil, err)
			if !tt.passes {
				require.Contains(t, <-f.log, "nothing was sent to "+f.engine.Path+": the sidecar has not stored")
			}
		})
	}
}

func TestStoreGapOfSetup_RefusesACommandWhoseGapIsNotStored(t *testing.T) {
	t.Parallel()
	n := &Network{ctx: t.Context(), sidecar: newConfinedClient(t, diskIsFull)}
	require.NoError(t, n.storeGapOfSetup())
	n.hasGap.Store(true)
	require.ErrorAs(t, n.storeGapOfSetup(), new(*RefusedError))
}
