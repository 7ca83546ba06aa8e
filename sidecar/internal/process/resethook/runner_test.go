package resethook_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/resethook"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// patience bounds every wait for what must happen.
const patience = time.Minute

func pixel(t *testing.T) scope.Scope {
	t.Helper()
	s, err := scope.Parse("acme/device:pixel-7")
	require.NoError(t, err)
	return s
}

// hooked is a cleaner whose hook for devices is a script.
func hooked(t *testing.T, timeout time.Duration, script string, args ...string) *resethook.Runner {
	t.Helper()
	exectest.SkipIfShort(t)
	match, err := scope.ParsePattern("acme/device:*")
	require.NoError(t, err)
	h := resethook.Hook{Match: match, Command: append([]string{"/bin/bash", "-c", script, "hook"}, args...), Timeout: timeout}
	require.NoError(t, h.Validate())
	return resethook.New(resethook.Config{
		Node:       "node-a",
		Hooks:      []resethook.Hook{h},
		Clock:      clock.System(),
		Log:        zaptest.NewLogger(t),
		Registerer: prometheus.NewRegistry(),
	})
}

func TestAHookSaysHowItWent(t *testing.T) {
	t.Parallel()
	term := ownership.Term{Scope: pixel(t), Lease: "L1", Epoch: 42}
	for script, want := range map[string]node.Reset{
		`[ "$FORGEYARD_SCOPE $FORGEYARD_LEASE $FORGEYARD_EPOCH" = "acme/device:pixel-7 L1 42" ]`: {Result: node.ResetDone},
		`sleep 600 & disown; exit 0`: {Result: node.ResetDone},
		`exit 3`:                     {Result: node.ResetFailed, Note: "exit code 3"},
		`echo wiping; printf 'no answer\033[2J from \xff the bootloader\n\n' >&2; exit 1`: {Result: node.ResetFailed, Note: "exit code 1: no answer [2J from   the bootloader"},
		`kill -9 $$`: {Result: node.ResetFailed, Note: "exit code 137"},
		`head -c 1000000 /dev/zero | tr '\0' x; exit 1`: {Result: node.ResetFailed, Note: "exit code 1: " + strings.Repeat("x", 200) + "..."},
	} {
		c := hooked(t, patience, script)
		require.True(t, c.Cleans(term.Scope))
		require.Equal(t, want, c.Clean(t.Context(), term), script)
	}
}

func TestAHookOfAPoolGetsItsSlots(t *testing.T) {
	t.Parallel()
	term := ownership.Term{Scope: pixel(t), Grant: ownership.Grant{Fence: ownership.FenceSlot, Slots: "0,3"}}
	require.Equal(t, node.Reset{Result: node.ResetDone}, hooked(t, patience, `[ "$FORGEYARD_SLOTS" = "0 3" ]`).Clean(t.Context(), term))
}

func TestI5_AHookRunsOnALeash(t *testing.T) {
	t.Parallel()
	match, err := scope.ParsePattern("acme/device:*")
	require.NoError(t, err)
	term, watchdog := ownership.Term{Key: ownership.NewKey(), Scope: pixel(t)}, t.TempDir()+"/leash"
	c := resethook.New(resethook.Config{
		Hooks:      []resethook.Hook{{Match: match, Command: []string{"/usr/bin/test", "-e", watchdog}, Timeout: patience}},
		Clock:      clock.System(),
		Log:        zaptest.NewLogger(t),
		Registerer: prometheus.NewRegistry(),
		ArmWatchdog: func(key ownership.Key) func() {
			require.Equal(t, term.Key, key)
			require.NoError(t, os.WriteFile(watchdog, nil, 0o600))
			return func() { require.NoError(t, os.Remove(watchdog)) }
		},
	})
	require.Equal(t, node.ResetDone, c.Clean(t.Context(), term).Result)
	require.NoFileExists(t, watchdog)
}

// family is a script of processes that hear no TERM, one of them in a session
// of its own; all have a connection open to the address in its arguments.
const family = `trap '' TERM; exec 3<>"/dev/tcp/$1/$2"; setsid sleep 600 & echo up >&3; wait; sleep 600`

// witness has the other end of that connection: it ends with the last of them.
type witness struct {
	t    *testing.T
	l    net.Listener
	args []string
}

func newWitness(t *testing.T) *witness {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	host, port, err := net.SplitHostPort(l.Addr().String())
	require.NoError(t, err)
	return &witness{t: t, l: l, args: []string{host, port}}
}

// up waits for the family and returns what waits for its end.
func (w *witness) up() (gone func()) {
	w.t.Helper()
	c, err := w.l.Accept()
	require.NoError(w.t, err)
	require.NoError(w.t, c.SetDeadline(time.Now().Add(patience)))
	in := bufio.NewReader(c)
	line, err := in.ReadString('\n')
	require.NoError(w.t, err)
	require.Equal(w.t, "up\n", line)
	return func() {
		w.t.Helper()
		_, err := in.ReadByte()
		require.ErrorIs(w.t, err, io.EOF, "something of the hook is still there")
		c.Close()
	}
}

func TestATimeoutEndsTheWholeHook(t *testing.T) {
	t.Parallel()
	w := newWitness(t)
	c := hooked(t, 2*time.Second, family, w.args...)
	r := make(chan node.Reset, 1)
	go func() { r <- c.Clean(t.Context(), ownership.Term{Scope: pixel(t)}) }()
	gone := w.up()
	require.Equal(t, node.Reset{Result: node.ResetTimedOut, Note: "timed out after 2s"}, <-r)
	gone()
}

func TestTheEndOfTheLeaseEndsTheWholeHook(t *testing.T) {
	t.Parallel()
	w := newWitness(t)
	c := hooked(t, time.Hour, family, w.args...)
	ctx, lose := context.WithCancel(t.Context())
	r := make(chan node.Reset, 1)
	go func() { r <- c.Clean(ctx, ownership.Term{Scope: pixel(t)}) }()
	gone := w.up()
	elapsed := sidecartest.StartStopwatch(t)
	lose()
	require.Equal(t, node.ResetInterrupted, (<-r).Result)
	b := lease.DefaultBudget()
	require.Less(t, elapsed(), b.Margin+b.LockDelay, "somebody else may have the device")
	gone()
}

// TestAHookDiesWithTheSidecar: the next one starts another hook, and two at one
// device could break it.
func TestAHookDiesWithTheSidecar(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	w := newWitness(t)
	self, err := os.Executable()
	require.NoError(t, err)
	sidecar := exec.Command(self, append([]string{"/bin/bash", "-c", family, "hook"}, w.args...)...)
	sidecar.Env = append(os.Environ(), asSidecar+"=1")
	require.NoError(t, sidecar.Start())
	gone := w.up()
	require.NoError(t, sidecar.Process.Kill())
	require.Error(t, sidecar.Wait())
	gone()
}

func TestHooksAreChecked(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, resethook.Hook{}.Validate(), "command: must name the program")
	require.ErrorContains(t, resethook.Hook{Command: []string{"/no/such/hook"}}.Validate(), `command "/no/such/hook"`)
	self, err := os.Executable()
	require.NoError(t, err)
	require.ErrorContains(t, resethook.Hook{Command: []string{self}}.Validate(), "timeout 0s: must be above 0")
	often := resethook.Hook{Command: []string{self}, Timeout: time.Minute, Every: time.Second}
	require.ErrorContains(t, often.Validate(), "every 1s: must be at least 10s")
}
