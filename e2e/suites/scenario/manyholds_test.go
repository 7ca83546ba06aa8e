package scenario_test

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// asHolderOfMany makes the test's program run holdManyScopes. The value is the socket of the sidecar.
	asHolderOfMany = "FORGEYARD_TEST_MANY_HOLDS"
	manyHolds      = 1000
)

// holdManyScopes holds its scopes until SIGTERM. It fails as soon as one is lost.
func holdManyScopes(socket string) error {
	stopped, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	sidecar, err := client.Dial(socket)
	if err != nil {
		return err
	}
	defer sidecar.Close()
	group, ctx := errgroup.WithContext(stopped)
	for i := range manyHolds {
		group.Go(func() error { return holdUntilDone(ctx, sidecar, fmt.Sprint("acme/environment:shard-", i)) })
	}
	return group.Wait()
}

func holdUntilDone(ctx context.Context, sidecar *client.Client, name string) error {
	s, err := scope.Parse(name)
	if err != nil {
		return err
	}
	hold, err := sidecar.Acquire(ctx, s, client.Grace(), client.Wait(time.Minute))
	if err != nil {
		return err
	}
	select {
	case <-hold.Context().Done():
		return context.Cause(hold.Context())
	case <-ctx.Done():
		_, err = hold.Release(context.WithoutCancel(ctx))
		return err
	}
}

// awaitAllOwned waits until the sidecar has confirmed all holds of the holder.
func awaitAllOwned(t *testing.T, node *cluster.Sidecar, holder *cluster.Process) {
	t.Helper()
	local := node.Local()
	defer local.Close()
	ctx := timeoutContext(t, 2*time.Minute)
	for {
		status, err := local.Status(ctx)
		require.NoError(t, err)
		owned := 0
		for _, h := range status.GetHolds() {
			if h.GetState() == string(ownership.Owned) {
				owned++
			}
		}
		if owned == manyHolds {
			return
		}
		requireRunsFor(t, holder, time.Second)
	}
}

func requireRunsFor(t *testing.T, p *cluster.Process, d time.Duration) {
	t.Helper()
	select {
	case <-p.Gone():
		require.FailNow(t, "the process has ended", p.Tail())
	case <-time.After(d):
	}
}

func TestManyHolds_OutlastAFreezeARestartAndAnOutage(t *testing.T) {
	t.Parallel()
	b := startBench(t, "sqlite")
	session := cluster.InstalledSession()
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: session})
	holder, err := cluster.Start(cluster.Command{
		Name: "holder",
		Path: os.Args[0],
		Env:  []string{asHolderOfMany + "=" + node.Socket},
		Dir:  b.Dir,
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = holder.Kill() })
	awaitAllOwned(t, node, holder)

	require.NoError(t, holder.Pause())
	requireRunsFor(t, holder, 5*time.Second)
	require.NoError(t, holder.Resume())

	require.NoError(t, node.Terminate(timeoutContext(t, time.Minute)), node.Tail())
	require.NoError(t, node.Restart(t.Context()))
	awaitAllOwned(t, node, holder)

	require.NoError(t, b.Authority.Kill())
	requireRunsFor(t, holder, time.Minute)
	require.NoError(t, b.Authority.Restart(t.Context()))
	awaitAllOwned(t, node, holder)

	// Only the keep-alives to the new sidecar let the holds last this long.
	requireRunsFor(t, holder, session.TTL+session.Interval)
	require.NoError(t, holder.Terminate(timeoutContext(t, time.Minute)), holder.Tail())
	require.NoError(t, holder.Err(), holder.Tail())
}
