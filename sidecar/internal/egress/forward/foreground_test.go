package forward_test

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

const (
	containerID   = "0123456789abcdef"
	attachRequest = "POST /containers/" + containerID + "/attach?stdout=1&stream=1 HTTP/1.1\r\nHost: docker\r\n\r\n"
	execRequest   = "POST /exec/" + containerID + "/start HTTP/1.1\r\nHost: docker\r\nUpgrade: tcp\r\n\r\n"
)

// engineBench has an engine as its provider, with one container that has not started.
type engineBench struct {
	*bench
	engine   *sidecartest.Engine
	provider forward.Provider
}

func setupEngine(t *testing.T) *engineBench {
	engine := sidecartest.StartEngine(t)
	engine.Create(containerID)
	t.Cleanup(func() { engine.Exit(containerID) })
	p := forward.Provider{Name: "console", URL: "unix://" + engine.Path}
	return &engineBench{setupWith(t, p, nil), engine, p}
}

func (b *engineBench) lendEngineSocket(r run) {
	b.t.Helper()
	r.expect(jobnet.NeedsSocket)
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: b.engine.Path})
	require.NoError(b.t, err)
	require.NoError(b.t, r.SendSocket(c))
}

// sendRequest returns when the sidecar asks for its own connection to the engine.
func (b *engineBench) sendRequest(request string) (_ run, job *net.UnixConn) {
	r := b.beginSocketConnection(b.engine.Path)
	b.lendEngineSocket(r)
	job = r.passNewSocket(jobnet.Connected)
	r.expect(jobnet.Forwarded)
	write(b.t, job, request)
	return r, job
}

// attach does what `docker run` does, and leaves the container running.
func (b *engineBench) attach(request string) (_ run, job *net.UnixConn) {
	r, job := b.sendRequest(request)
	b.lendEngineSocket(r)
	read(b.t, job, len(sidecartest.Attached))
	b.engine.Start(containerID)
	return r, job
}

// listContainers returns the effects of processes in the foreground, under the lease of b.
func (b *bench) listContainers() (found []effect.Effect) {
	for _, e := range b.journal.List(journal.Filter{}) {
		if e.Lease == b.hold.Term.Lease && e.UnknownCause == effect.CauseContainer {
			found = append(found, e)
		}
	}
	return found
}

func (b *bench) requireContainerOutcome(state effect.State, reason string) effect.Effect {
	b.t.Helper()
	b.idle()
	found := b.listContainers()
	require.Len(b.t, found, 1)
	require.Equal(b.t, state, found[0].State, found[0].Reason)
	require.Contains(b.t, found[0].Reason, reason)
	return found[0]
}

func TestForeground_IsKilledWithItsLease(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*bench){"loss": (*bench).lose, "release": (*bench).release, "stop": func(b *bench) { b.stop() }} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupEngine(t)
			r, job := b.attach(attachRequest)
			require.Equal(t, containerID, r.expect(jobnet.ContainerBegins).Container)
			r.Close() // the run was killed, so it opens no further connection
			job.Close()
			end(b.bench)
			b.awaitContainerOutcome()
			require.False(t, b.engine.IsRunning(containerID))
			e := b.requireContainerOutcome(effect.Unknown, "it was killed")
			require.Equal(t, "container tool (0123456789ab)", e.Operation)
		})
	}
}

// awaitContainerOutcome does not wait for the connection, which a container that survives keeps open.
func (b *bench) awaitContainerOutcome() {
	b.t.Helper()
	require.Eventually(b.t, func() bool { return !b.listContainers()[0].Open() }, patience, time.Millisecond)
}

func TestForeground_GoesOnWithoutItsClientWhileTheLeaseLasts(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	b.restartWithTimeouts(b.provider)
	r, job := b.attach(attachRequest)
	r.expect(jobnet.ContainerBegins)
	job.Close()
	require.NoError(t, r.SendFlush())
	r.expect(jobnet.Drained)
	require.True(t, b.engine.IsRunning(containerID))
	b.engine.Exit(containerID)
	require.Equal(t, containerID, r.expect(jobnet.ContainerEnded).Container)
	b.requireContainerOutcome(effect.Succeeded, "")
}

func TestForeground_ThatItsRunHasKilledIsUnknown(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	r, job := b.attach(attachRequest)
	r.expect(jobnet.ContainerBegins)
	require.NoError(t, r.CloseWrite())
	r.expect(jobnet.Drained) // the sidecar has noticed
	b.engine.Exit(containerID)
	job.Close()
	b.release()
	b.awaitContainerOutcome()
	b.requireContainerOutcome(effect.Unknown, "after its run")
}

func TestForeground_NeedsNoResponseToItsInput(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	b.restartWithTimeouts(b.provider)
	_, job := b.attach(attachRequest)
	write(t, job, strings.Repeat("input ", 100))
	b.engine.Exit(containerID)
	_, _ = io.Copy(io.Discard, job) // it may be reset
	job.Close()
	b.idle()
	require.Equal(t, []effect.State{effect.Succeeded, effect.Succeeded}, b.listStates())
}

func TestForeground_ThatNeverStartsHasFailed(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	b.restartWithTimeouts(b.provider)
	r, job := b.sendRequest(attachRequest)
	b.lendEngineSocket(r)
	read(t, job, len(sidecartest.Attached))
	job.Close()
	b.release()
	b.requireContainerOutcome(effect.Failed, "it was not started")
}

func TestForeground_KnowsThatAShortExecOfPodmanHasRun(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	b.engine.ActLikePodman()
	_, job := b.attach(execRequest)
	b.engine.Exit(containerID) // before the first check, for which the clock would have to advance
	job.Close()
	b.requireContainerOutcome(effect.Succeeded, "")
}

func TestForeground_LeavesAContainerAloneThatRunsAlready(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	b.engine.Start(containerID)
	b.attach(attachRequest)
	b.lose()
	b.idle()
	require.Empty(t, b.listContainers())
	require.True(t, b.engine.IsRunning(containerID))
}

func TestForeground_IsNotAttachedIfItCannotBeFollowed(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	r, job := b.sendRequest(attachRequest)
	r.expect(jobnet.NeedsSocket)
	require.NoError(t, r.SendSocketFailure(errors.New("too many open files")))
	require.Contains(t, r.expect(jobnet.Rejected).Text, "too many open files")
	requireNothingMore(t, job)
}

func TestForeground_NamesWhatItCannotEnd(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	b.attach(execRequest)
	b.lose()
	e := b.requireContainerOutcome(effect.Unknown, "the engine cannot end it")
	require.Equal(t, "exec in container tool (0123456789ab)", e.Operation)
	require.True(t, b.engine.IsRunning(containerID), "the container is a service")

	b = setupEngine(t)
	b.engine.IgnoreKills()
	b.attach(attachRequest)
	b.lose()
	b.requireContainerOutcome(effect.Unknown, "Run `docker kill 0123456789ab`")
}

func TestForeground_EndsWithAnInnerLeaseIfItsClientIsGone(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	b.restartWithTimeouts(b.provider)
	inner := b.addLease("acme/environment:prod")
	_, job := b.attach(attachRequest)
	job.Close()
	inner.release()
	inner.requireContainerOutcome(effect.Unknown, "it was killed")
	b.requireContainerOutcome(effect.Unknown, "it was killed")
}

func TestForeground_OutlastsAnInnerLeaseWhileItsClientIsAttached(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	b.restartWithTimeouts(b.provider)
	inner := b.addLease("acme/environment:prod")
	_, job := b.attach(attachRequest)
	require.NoError(t, job.CloseWrite()) // as a client without input does
	inner.release()
	inner.requireContainerOutcome(effect.Succeeded, "")
	require.True(t, b.engine.IsRunning(containerID))
	b.lose()
	b.requireContainerOutcome(effect.Unknown, "it was killed")
}

func TestForeground_IsFollowedAtTheAddressOfTheHoldToo(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	job, err := net.Dial("unix", b.address())
	require.NoError(t, err)
	defer job.Close()
	write(t, job, attachRequest)
	read(t, job, len(sidecartest.Attached))
	b.engine.Start(containerID)
	b.lose()
	b.requireContainerOutcome(effect.Unknown, "it was killed")
}

func TestForeground_IsKilledByTheNextSidecar(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	b.attach(attachRequest)
	intent := b.listContainers()[0]
	require.Equal(t, b.engine.Path, intent.EngineSocket)
	b.lose()

	// This journal gets the intent, and no outcome.
	next := setupEngine(t)
	next.engine.Start(containerID)
	intent.EngineSocket = next.engine.Path
	require.NoError(t, next.journal.Begin(t.Context(), intent))
	next.stop()
	next.reopenJournal()
	next.start(next.provider)
	select {
	case <-next.engine.Exited(containerID):
	case <-time.After(patience):
		require.FailNow(t, "the container still runs")
	}
	next.requireContainerOutcome(effect.Unknown, "restarted")

	next.stop()
	next.reopenJournal()
	require.Empty(t, next.journal.ListInterrupted(), "the container may be a service by now")
}

func TestForeground_WithoutAProviderIsKilledAndCountsAsAConnection(t *testing.T) {
	t.Parallel()
	b := setupEngine(t)
	b.engine = sidecartest.StartEngine(t)
	b.engine.Create(containerID)
	r := b.beginUnlistedConnection(b.engine.Path)
	b.lendEngineSocket(r)
	job := r.passNewSocket(jobnet.Connected)
	r.expect(jobnet.Forwarded)
	write(t, job, attachRequest)
	b.lendEngineSocket(r)
	read(t, job, len(sidecartest.Attached))
	b.engine.Start(containerID)
	b.lose()
	b.idle()
	require.False(t, b.engine.IsRunning(containerID))
	effects := b.journal.List(journal.Filter{})
	require.Len(t, effects, 2)
	for _, e := range effects {
		require.Equal(t, effect.CauseConnection, e.UnknownCause, e.Operation)
	}
}
