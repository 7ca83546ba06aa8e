package localapi_test

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

const prod = `{"scope":"acme/environment:prod"}`

// TestOneClientMayHaveHundredsOfHolds: each has a stream on its connection.
func TestOneClientMayHaveHundredsOfHolds(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	held := acquire(t, s, `{"scope":"acme/environment:prod"}`)
	conn, err := grpc.NewClient("unix:"+s.Socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	api := pb.NewLocalServiceClient(conn)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for range 300 {
		watch, err := api.Watch(ctx, &pb.WatchRequest{HoldKey: held.HoldKey})
		require.NoError(t, err)
		_, err = watch.Recv()
		require.NoError(t, err)
	}
	_, err = api.Release(ctx, &pb.LocalReleaseRequest{HoldKey: held.HoldKey})
	require.NoError(t, err)
}

// Field case FC-12: Renewal belonged to the process and not to the work, so a dead worker kept its lock for ever
// (https://github.com/redisson/redisson/issues/6198).
// Here: A hold is bound to its caller. When the controller is killed, its hold ends without waiting for the ttl.
func TestFC12_KilledControllerEndsItsStreamHoldAtOnce(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startController(t, s, "/v1/hold", prod)
	owned := p.until("owned")
	p.kill()
	r := released(t, s)
	require.Equal(t, lease.CallerGone, r.Why)
	require.Equal(t, owned.Lease, r.Lease)
}

func TestFC12_KilledControllerEndsItsPidHoldAtOnce(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startController(t, s, "/v1/acquire", prod)
	owned := p.event()
	p.kill()
	r := released(t, s)
	require.Equal(t, lease.CallerGone, r.Why)
	require.Equal(t, owned.Lease, r.Lease)
}

func TestFC12_HoldOfANamedProcessEndsWithThatProcess(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	worker := sleeper(t)
	owned := acquire(t, s, fmt.Sprintf(`{"scope":"acme/environment:prod","pid":%d}`, worker.Process.Pid))
	require.NoError(t, worker.Process.Kill())
	require.Error(t, worker.Wait())
	r := released(t, s)
	require.Equal(t, lease.CallerGone, r.Why)
	require.Equal(t, owned.Lease, r.Lease)
}

func TestFC12_ZombieDoesNotKeepItsHold(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	worker := sleeper(t)
	acquire(t, s, fmt.Sprintf(`{"scope":"acme/environment:prod","pid":%d}`, worker.Process.Pid))
	require.NoError(t, worker.Process.Kill()) // and nobody waits for it
	require.Equal(t, lease.CallerGone, released(t, s).Why)
}

func TestFC12_WaitingControllerThatIsKilledGetsNothing(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	prodScope := parse(t, "acme/environment:prod")
	s.Authority.Occupy(prodScope)
	p := startController(t, s, "/v1/hold", `{"scope":"acme/environment:prod","wait":"600s"}`)
	p.until("waiting")
	p.kill()
	s.Authority.Vacate(prodScope)
	next := acquire(t, s, `{"scope":"acme/environment:prod","wait":"20s"}`)
	require.NotEmpty(t, next.Lease, "the dead one is not in the way")
}

// Field case FC-104: The controller died and its forked child continued. After a restart of the sidecar another process
// had the same pid.
// Here: The death of the caller is an unclean end. The process group is proved empty, and start times are compared.
func TestFC104_ProcessThatDiedBesideAStoppedSidecarIsNoticedAtTheStart(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	worker := sleeper(t)
	owned := acquire(t, s, fmt.Sprintf(`{"scope":"acme/environment:prod","pid":%d}`, worker.Process.Pid))
	s.Stop()
	require.NoError(t, worker.Process.Kill())
	require.Error(t, worker.Wait())
	s.Run()
	r := released(t, s)
	require.Equal(t, lease.CallerGone, r.Why)
	require.Equal(t, owned.Lease, r.Lease)
}

func TestFC104_LivingProcessKeepsItsHoldOverARestartAndIsWatchedAgain(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	worker := sleeper(t)
	owned := acquire(t, s, fmt.Sprintf(`{"scope":"acme/environment:prod","pid":%d}`, worker.Process.Pid))
	s.Stop()
	s.Run()
	code, _ := call(t, s, "/v1/status", "")
	require.Equal(t, 200, code)
	require.Empty(t, s.Authority.Releases())
	require.NoError(t, worker.Process.Kill())
	require.Error(t, worker.Wait())
	require.Equal(t, owned.Lease, released(t, s).Lease)
}

func TestFC104_HoldThatRanOutBesideAStoppedSidecarIsStillReleased(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	owned := acquire(t, s, fmt.Sprintf(`{"scope":"acme/environment:prod","pid":%d}`, sleeper(t).Process.Pid))
	s.Stop()
	s.BackdateSession()
	s.Run()
	r := released(t, s)
	require.Equal(t, owned.Lease, r.Lease, "the authority renews the session, so nobody else would ever end this lease")
}

func TestFC104_ReusedPidIsAnotherProcess(t *testing.T) {
	t.Parallel()
	worker := sleeper(t)
	p, err := observe.Identify(worker.Process.Pid)
	require.NoError(t, err)
	require.True(t, observe.MayRun(p.PID, p.StartTime))
	require.False(t, observe.MayRun(p.PID, p.StartTime-1), "the same pid with another start time is a stranger")
	require.NoError(t, worker.Process.Kill())
	require.Error(t, worker.Wait())
	require.False(t, observe.MayRun(p.PID, p.StartTime))
}

func TestDetachedHoldEndsWithItsTime(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	owned := acquire(t, s, `{"scope":"acme/environment:prod","detach":"0.3s"}`)
	r := released(t, s)
	require.Equal(t, lease.CallerGone, r.Why)
	require.Equal(t, owned.Lease, r.Lease)
}

// sleeper is a process to bind a hold to.
func sleeper(t *testing.T) *exec.Cmd {
	t.Helper()
	exectest.SkipIfShort(t)
	cmd := exec.Command("sleep", "1000")
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()         // or have been waited for
	})
	return cmd
}

// A process in a container names itself by a number that means another process here.
func TestFC12_HoldTakenInAContainerEndsWithItsProcess(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "to make a namespace for processes")
	s := sidecartest.Start(t, slow())
	p := startController(t, s, "/v1/acquire", `{"scope":"acme/environment:prod","pid":1}`, contained)
	owned := p.event()
	require.NotEmpty(t, owned.Lease)
	p.kill()
	r := released(t, s)
	require.Equal(t, lease.CallerGone, r.Why)
	require.Equal(t, owned.Lease, r.Lease)
}

// A number that the caller cannot have from its own container is refused, although there is
// such a process here.
func TestFC12_AProcessOutsideOfTheContainerIsRefused(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "to make a namespace for processes")
	s := sidecartest.Start(t, slow())
	worker := sleeper(t)
	p := startController(t, s, "/v1/acquire", fmt.Sprintf(`{"scope":"acme/environment:prod","pid":%d}`, worker.Process.Pid), contained)
	require.True(t, p.out.Scan())
	require.Contains(t, p.out.Text(), "the caller is in a container")
}

// contained gives a controller numbers of its own for processes: it is number 1.
func contained(c *exec.Cmd) { c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID} }

// A command id that comes again with another request is a mistake of the caller, who would
// believe that it owns what it has just asked for.
func TestI7_ACommandIDWithAnotherRequestIsAConflict(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	const command = `,"command_id":"01MA2SQEV28935THSF06WTQ1KS"}`
	first := acquire(t, s, `{"scope":"acme/environment:one"`+command)
	refusesOthers := func() {
		t.Helper()
		for _, other := range []string{
			`{"scope":"acme/environment:two"`, `{"scope":"acme/environment:one","units":2`, `{"scope":"umbrella/environment:one"`,
			`{"scope":"acme/environment:one","more":[{"scope":"acme/environment:two"}]`, `{"scope":"acme/environment:one","purpose":"reconcile"`,
			`{"scope":"acme/environment:one","ordinal":7`, `{"scope":"acme/environment:one","mode":"cancel-previous"`,
			`{"scope":"acme/environment:one","operation":"rollback"`, `{"scope":"acme/environment:one","lineage":"release-42"`,
			`{"scope":"acme/environment:one","override_freeze":"a fix"`, `{"scope":"acme/environment:one","expected_version":"7"`,
			`{"scope":"acme/environment:one","reservation":"01MA2SQEV28935THSF06WTQ1KT"`, `{"scope":"acme/environment:one","heir":true`,
		} {
			code, text := call(t, s, "/v1/acquire", other+command)
			require.Equal(t, http.StatusConflict, code, "%s: %s", other, text)
		}
		again := acquire(t, s, `{"scope":"acme/environment:one","wait":"5s"`+command)
		require.Equal(t, first.Lease, again.Lease)
	}
	refusesOthers()
	s.Stop()
	s.Run()
	refusesOthers()
}
