package main

import (
	"bytes"
	"io"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// responseRecorder is a socket in front of a sidecar. It records what the sidecar sends.
type responseRecorder struct {
	socket string

	mu       sync.Mutex
	received bytes.Buffer
}

func startResponseRecorder(t *testing.T, sidecarSocket string) *responseRecorder {
	t.Helper()
	r := &responseRecorder{socket: filepath.Join(t.TempDir(), "s")}
	l, err := net.Listen("unix", r.socket)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			caller, err := l.Accept()
			if err != nil {
				return
			}
			go r.relay(caller, sidecarSocket)
		}
	}()
	return r
}

func (r *responseRecorder) relay(caller net.Conn, sidecarSocket string) {
	defer caller.Close()
	sidecar, err := net.Dial("unix", sidecarSocket)
	if err != nil {
		return
	}
	go func() {
		defer sidecar.Close()
		_, _ = io.Copy(sidecar, caller) // the command reports a broken connection
	}()
	_, _ = io.Copy(io.MultiWriter(r, caller), sidecar) // the same
}

func (r *responseRecorder) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.received.Write(p)
}

func (r *responseRecorder) hasReceived(text string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return bytes.Contains(r.received.Bytes(), []byte(text))
}

func TestSteps_ReceiveNoHoldOfAnotherJob(t *testing.T) {
	t.Parallel()
	const otherScope = "acme/environment:of-another-job"
	s := sidecartest.Start(t, slow())
	newSteps(t, s).acquire("--for 1h --scope " + otherScope)
	recorder := startResponseRecorder(t, s.Socket)
	j := newSteps(t, s)
	j.env = append(j.env, "FORGEYARD_SOCKET="+recorder.socket)

	j.acquire("--scope $S --for 1h")
	for _, script := range []string{
		`"$FY" sidecar abilities | grep -x job-steps`,
		`"$FY" acquire --scope $S --for 2h`,
		`"$FY" run -v --lock-only --scope $S -- true`, // the recorder passes no descriptors
		`"$FY" effect --provider git --operation push -- true`,
		`"$FY" release`,
	} {
		j.step(0, script)
		require.False(t, recorder.hasReceived(otherScope), script)
	}

	j.step(0, `"$FY" sidecar status`)
	require.True(t, recorder.hasReceived(otherScope), "the recorder must see a list of all holds")
}

func TestRelease_CountsALeaseThatIsNoTextAsLost(t *testing.T) {
	t.Parallel()
	j := newSteps(t, sidecartest.Start(t, slow()))
	j.env = append(j.env, "FORGEYARD_LINEAGE=build-7", "FORGEYARD_ACQUIRED="+prod+"=\xff")
	j.step(cli.ExitLost, `"$FY" release`)
}
