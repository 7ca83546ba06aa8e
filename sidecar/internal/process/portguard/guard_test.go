package portguard

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/ports"
)

func TestJudge_KillsOnlyOnProof(t *testing.T) {
	t.Parallel()
	caller := observe.Process{PID: 7, StartTime: 1}
	record := grantRecord{Lease: "L1", IsComplete: true, Residents: []string{"ser2net"}, Callers: []observe.Process{caller}}
	for name, c := range map[string]struct {
		user                 ports.User
		complete, incomplete verdict
	}{
		"tool of a step":          {ports.User{Environment: []string{"FORGEYARD_2_LEASE=L1"}}, kill, kill},
		"tool of a later step":    {ports.User{Environment: []string{"FORGEYARD_ACQUIRED=acme/device:a=L1"}}, kill, kill},
		"tool like a resident":    {ports.User{Command: "ser2net", Environment: []string{"FORGEYARD_LEASE=L1"}}, kill, kill},
		"tool of another lease":   {ports.User{Environment: []string{"FORGEYARD_LEASE=L2", "NOTE=L1"}}, await, ignore},
		"resident":                {ports.User{Command: "ser2net"}, ignore, ignore},
		"caller like a resident":  {ports.User{Process: caller, Command: "ser2net"}, await, ignore},
		"opened during the lease": {ports.User{Command: "picocom"}, await, ignore},
	} {
		require.Equal(t, c.complete, record.judgeUser(c.user), name)
		require.Equal(t, c.incomplete, grantRecord{Lease: "L1"}.judgeUser(c.user), name)
	}
}

func TestMergeHeldDevices_KeepsThePathsOfTheGrant(t *testing.T) {
	t.Parallel()
	listed := map[string][]string{"changed": {"/new"}, "new-name": {"/usb1", "/usb2"}}
	held := map[string][]string{"changed": {"/usb0"}, "old-name": {"/usb1"}}
	want := map[string][]string{"changed": {"/usb0"}, "old-name": {"/usb1"}, "new-name": {"/usb2"}}
	require.Equal(t, want, mergeHeldDevices(listed, held))
}

func TestDescribeBlindness_NamesAJobInAnotherPIDNamespace(t *testing.T) {
	t.Parallel()
	paths, uid := []string{"/usb0"}, uint32(os.Geteuid())
	require.Contains(t, describeBlindness(paths, uid, 0), "PID namespace")
	require.Empty(t, describeBlindness(paths, uid, os.Getpid()))
	require.Empty(t, describeBlindness(nil, uid, 0))
}

func TestGuard_KnowsThePortsAfterARestartInAnOutage(t *testing.T) {
	t.Parallel()
	listed := map[string][]string{"acme/device:a": {"/dev/ttyUSB0"}}
	cfg := Config{Dir: t.TempDir(), Clock: clock.System(), Log: zap.NewNop()}
	cfg.ListDevicePaths = func(context.Context) (map[string][]string, error) { return listed, nil }
	New(cfg).refreshInventory(t.Context(), 0)

	cfg.ListDevicePaths = func(context.Context) (map[string][]string, error) { return nil, errors.New("away") }
	restarted := New(cfg)
	restarted.refreshInventory(t.Context(), 0)
	require.Equal(t, listed, restarted.listDevices())
}

func TestGuard_NewRunsShareOnlyARecentListWithoutPorts(t *testing.T) {
	t.Parallel()
	listed, queries := map[string][]string{}, 0
	now := clocktest.New(time.Now())
	cfg := Config{Dir: t.TempDir(), Clock: now, Log: zap.NewNop()}
	cfg.ListDevicePaths = func(context.Context) (map[string][]string, error) {
		queries++
		return listed, nil
	}
	countQueriesOfThreeRuns := func(g *Guard) int {
		queries = 0
		for range 3 {
			g.refreshForNewRun(t.Context())
		}
		return queries
	}
	require.Equal(t, 1, countQueriesOfThreeRuns(New(cfg)))
	restarted := New(cfg)
	require.Equal(t, 1, countQueriesOfThreeRuns(restarted), "a stored list is not recent")

	listed = map[string][]string{"acme/device:a": {"/dev/ttyUSB0"}}
	now.Advance(refreshInterval)
	require.Equal(t, 3, countQueriesOfThreeRuns(restarted))
	require.Equal(t, listed, restarted.listDevices())
}

func TestListMissing_AsksOnceAMinuteAndWritesOnlyAChange(t *testing.T) {
	t.Parallel()
	listed := map[string][]string{}
	queries := 0
	now := clocktest.New(time.Now())
	now.Advance(time.Second)
	g := New(Config{
		Dir:   t.TempDir(),
		Clock: now,
		Log:   zap.NewNop(),
		ListDevicePaths: func(context.Context) (map[string][]string, error) {
			queries++
			return listed, nil
		},
	})
	require.Empty(t, g.ListMissing(t.Context()))
	require.Empty(t, g.ListMissing(t.Context()))
	require.Equal(t, 1, queries)
	require.NoFileExists(t, g.inventoryPath())
	require.False(t, g.hadNoPortsLately(), "a new run must ask for itself")

	absent := t.TempDir() + "/tty"
	listed = map[string][]string{"acme/device:a": {os.DevNull, absent}, "acme/device:b": {absent}}
	now.Advance(idleRefreshInterval)
	require.Equal(t, []string{absent}, g.ListMissing(t.Context()))

	require.NoError(t, os.Remove(g.inventoryPath()))
	now.Advance(idleRefreshInterval)
	require.Equal(t, []string{absent}, g.ListMissing(t.Context()))
	require.Equal(t, 3, queries)
	require.NoFileExists(t, g.inventoryPath())
}
