package python_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

func TestKeepAlive_SilenceEndsAHoldByPolicyAndArgument(t *testing.T) {
	t.Parallel()
	const shard = "acme/workflow-group:shard"
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	reattached := s.startHolder(node.Socket, arguments{"scope": prod + "-reattached"})
	reattached.waitForLine("held")
	require.NoError(t, node.Stop())
	require.Equal(t, "ok", reattached.runCommand("await-uncertain"))
	require.NoError(t, node.Restart(t.Context()))
	require.Equal(t, "ok", reattached.runCommand("await-confirmed"))
	reattached.sendCommand("native")
	reattached.waitForLine("in-native")
	running := s.startHolder(node.Socket, arguments{"scope": shard + "-running"})
	running.waitForLine("held")
	// Those that stay fall silent first, so the standbys of the others show that their time has passed.
	cases := []struct {
		scope     string
		keepAlive any
		stays     bool
	}{
		{prod, nil, true},
		{shard + "-off", false, true},
		{board, true, true},
		{shard, nil, false},
		{prod + "-on", true, false},
	}
	var holders []*program
	for _, c := range cases {
		holder := s.startHolder(node.Socket, arguments{"scope": c.scope, "keep_alive": c.keepAlive, "holder": "controller:shop"})
		holder.waitForLine("held")
		holder.sendCommand("native")
		holder.waitForLine("in-native")
		holders = append(holders, holder)
	}

	for _, c := range cases {
		if !c.stays {
			s.startHolder(node.Socket, arguments{"scope": c.scope, "wait": 600, "patient": true}).waitForLine("held")
		}
	}

	for i, c := range cases {
		want := `^LostError `
		if c.stays {
			want = `^released$`
		}
		require.Regexp(t, want, holders[i].finish(), c.scope)
	}
	require.Equal(t, "released", running.finish())
	require.Equal(t, "released", reattached.finish())
}

func TestPause_GoAndPythonKeepTheirBoards(t *testing.T) {
	t.Parallel()
	pauses := 2
	if os.Getenv("LONG") != "" {
		pauses = 20
	}
	s := startStack(t, "free", "phone-1")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a", Session: shortSession})
	self, err := os.Executable()
	require.NoError(t, err)
	holders := map[string]*program{
		"Go":     s.startProgram(node.Socket, self, goHolderArgument, board),
		"Python": s.startHolder(node.Socket, arguments{"scope": "acme/device:phone-1"}),
	}
	for _, holder := range holders {
		holder.waitForLine("held")
	}

	for pause := range pauses {
		for _, holder := range holders {
			require.NoError(t, holder.Pause())
			holder.sendCommand("check")
		}
		s.awaitPresentDeadline(node, time.Duration(pause%2)*4*time.Second)
		for name, holder := range holders {
			require.NoError(t, holder.Resume())
			require.Equal(t, "ok", holder.waitForLine("check"), "%s, pause %d", name, pause)
			require.Equal(t, "ok", holder.runCommand("await-confirmed"), "%s, pause %d", name, pause)
		}
	}

	for name, holder := range holders {
		require.Equal(t, "released", holder.finish(), name)
	}
}

// awaitPresentDeadline waits until each deadline that the sidecar has sent so far is overdue by some time.
func (s *stack) awaitPresentDeadline(on *cluster.Sidecar, overdue time.Duration) {
	s.t.Helper()
	local := on.Local()
	defer local.Close()
	status, err := local.Status(s.t.Context())
	require.NoError(s.t, err)
	require.NotEmpty(s.t, status.GetHolds())
	due := status.GetHolds()[0].GetDeadlineAtBoottime() + int64(overdue)
	require.True(s.t, poll.Until(waitTimeout, pollInterval, func() bool { return int64(clock.System().Boot()) > due }))
}

// goHolderArgument makes the test binary run runGoHolder.
const goHolderArgument = "go-holder"

// runGoHolder is holder.py on the Go client. Each command waits for a deadline that has not passed.
func runGoHolder(name string) error {
	s, err := scope.Parse(name)
	if err != nil {
		return err
	}
	sidecar, err := client.Dial("")
	if err != nil {
		return err
	}
	hold, err := sidecar.Acquire(context.Background(), s)
	if err != nil {
		return err
	}
	fmt.Println("held", hold.Token())
	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		poll.Until(waitTimeout, pollInterval, func() bool {
			return hold.Context().Err() != nil || clock.System().Boot().Before(hold.Current().Deadline)
		})
		if err := context.Cause(hold.Context()); err != nil {
			return err
		}
		fmt.Println(commands.Text(), "ok")
	}
	if _, err := hold.Release(context.Background()); err != nil {
		return err
	}
	fmt.Println("end released")
	return nil
}
