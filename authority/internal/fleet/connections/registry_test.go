package connections_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/connections"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
)

type remote struct {
	dropped   chan struct{}
	nudged    chan lease.SetVersion
	woken     chan []string
	endedKeys chan idempotency.ID
	inspect   func(context.Context) (connections.Report, error)
}

func (r remote) Nudge(_ context.Context, _ string, v lease.SetVersion) error {
	r.nudged <- v
	return nil
}

func (r remote) Inspect(ctx context.Context, _ connections.Question) (connections.Report, error) {
	return r.inspect(ctx)
}

func (r remote) Wake(_ context.Context, scopes []string) error {
	r.woken <- scopes
	return nil
}

func (r remote) Disconnect() error {
	r.dropped <- struct{}{}
	return nil
}

func moved(version uint64) []decide.Moved {
	return []decide.Moved{{Session: "s1", Node: "n1", Version: lease.SetVersion{Generation: 1, Version: version}}}
}

func TestNudgeTellsTheNewestVersionOnly(t *testing.T) {
	t.Parallel()
	r := connections.New(time.Minute, prometheus.NewRegistry())
	sent := remote{nudged: make(chan lease.SetVersion)} // holds the teller until it is read
	leave := r.Join(connections.Node{Name: "n1"}, "s1", sent)
	other := remote{nudged: make(chan lease.SetVersion, 1)}
	defer r.Join(connections.Node{Name: "n1"}, "s0", other)()

	for v := uint64(2); v <= 50; v++ {
		r.Nudge(moved(v)) // never blocks
	}
	first := <-sent.nudged
	if first.Version != 50 { // the teller may have looked before the last one came
		require.Equal(t, uint64(50), (<-sent.nudged).Version)
	}
	require.Empty(t, other.nudged, "another session of the node is not meant")
	elsewhere := append(moved(51), decide.Moved{Session: "s1", Node: "n2"}, decide.Moved{Session: "s2", Node: "n1"})
	require.Equal(t, elsewhere[1:], r.Nudge(elsewhere), "neither another node nor another session is connected here")
	require.Equal(t, uint64(51), (<-sent.nudged).Version)
	leave()
	leave()
	require.True(t, r.Connected(connections.Node{Name: "n1"}))
}

func TestInspectNamesWhoDidNotAnswer(t *testing.T) {
	t.Parallel()
	r := connections.New(time.Second, prometheus.NewRegistry())
	join := func(node string, inspect func(context.Context) (connections.Report, error)) {
		t.Cleanup(r.Join(connections.Node{Name: node}, "s-"+node, remote{inspect: inspect}))
	}
	join("good", func(context.Context) (connections.Report, error) {
		return connections.Report{Node: "somebody else", State: "owned"}, nil
	})
	join("broken", func(context.Context) (connections.Report, error) { return connections.Report{}, errors.New("broken") })
	join("stopped", func(ctx context.Context) (connections.Report, error) {
		<-ctx.Done()
		return connections.Report{}, ctx.Err()
	})
	reports, unreachable := r.Inspect(t.Context(), []connections.Node{{Name: "stopped"}, {Name: "good"}, {Name: "gone"}, {Name: "broken"}}, connections.Question{})
	require.Equal(t, []connections.Report{{Node: "good", State: "owned"}}, reports)
	require.Equal(t, []connections.Node{{Name: "stopped"}, {Name: "gone"}, {Name: "broken"}}, unreachable)
}

func TestDropEndsEveryConnectionOfTheNodeAndNoOther(t *testing.T) {
	t.Parallel()
	r := connections.New(time.Minute, prometheus.NewRegistry())
	conns := make([]remote, 3)
	for i, node := range []string{"n1", "n1", "n2"} {
		conns[i] = remote{dropped: make(chan struct{}, 2)}
		t.Cleanup(r.Join(connections.Node{Name: node}, "s", conns[i]))
	}
	r.Drop(connections.Node{Name: "n1"})
	r.Drop(connections.Node{Name: "nobody"})
	require.Len(t, conns[0].dropped, 1)
	require.Len(t, conns[1].dropped, 1)
	require.Empty(t, conns[2].dropped)
}

func TestWakeReachesTheNewestConnectionAndNobodyElse(t *testing.T) {
	t.Parallel()
	r := connections.New(time.Minute, prometheus.NewRegistry())
	old, fresh := remote{woken: make(chan []string, 1)}, remote{woken: make(chan []string, 1)}
	defer r.Join(connections.Node{Name: "n1"}, "s1", old)()
	defer r.Join(connections.Node{Name: "n1"}, "s1", fresh)()
	r.Wake(connections.Node{Name: "n2"}, []string{"acme/environment:prod"})
	r.Wake(connections.Node{Name: "n1"}, []string{"acme/environment:prod"})
	require.Equal(t, []string{"acme/environment:prod"}, <-fresh.woken)
	require.Empty(t, old.woken)
}

func (remote) Push(decide.Moved) bool { return false }

func (r remote) PushEndedKey(id idempotency.ID) { r.endedKeys <- id }
