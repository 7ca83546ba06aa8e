package delivery_test

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const (
	pollInterval = 10 * time.Millisecond
	waitTimeout  = 30 * time.Second
)

// node is a sidecar with its authority.
type node struct {
	stack   *fixture.Stack
	sidecar *cluster.Sidecar
	client  *client.Client
}

// lane has a provider for each route. Only its own scopes may use them, and it runs one job at a time.
type lane struct {
	*node
	number    int
	listeners map[route]listener
	jobs      int
}

// startLanes starts a node of its own. It fills in the name and the providers.
func startLanes(t *testing.T, count int, c cluster.SidecarConfig) []*lane {
	exectest.NeedNamespaces(t)
	neverBlocks := map[string]any{"match": "acme/*", "on_unclean_end": "free"}
	n := &node{stack: fixture.Start(t, cluster.Serving{Policy: map[string]any{"version": 1, "rules": []any{neverBlocks}}})}
	var lanes []*lane
	var providers []any
	for number := range count {
		l := &lane{node: n, number: number, listeners: map[route]listener{}}
		for _, r := range allRoutes {
			providers = append(providers, l.addProvider(t, r))
		}
		lanes = append(lanes, l)
	}
	c.Node = "runner"
	c.More = map[string]any{"providers": providers}
	n.sidecar = n.stack.StartSidecar(c)
	var err error
	n.client, err = client.Dial(n.sidecar.Socket)
	require.NoError(t, err)
	t.Cleanup(func() { n.client.Close() })
	return lanes
}

// startLane is for a test that runs beside others.
func startLane(t *testing.T, settleTimeout time.Duration) *lane {
	t.Parallel()
	return startLanes(t, 1, cluster.SidecarConfig{Session: cluster.LongSession(), Settle: settleTimeout})[0]
}

// addProvider returns its entry in the configuration of the sidecar.
func (l *lane) addProvider(t *testing.T, r route) map[string]any {
	name := l.nameProvider(r)
	network, address := "tcp", "127.0.0.1:0"
	if r.isUnix() {
		network, address = "unix", filepath.Join(l.stack.Dir, name+".sock")
	}
	l.listeners[r] = listen(t, network, address)
	scheme := network
	switch {
	case r.isHTTP():
		scheme = "http"
	case r == proxied:
		scheme = "connect"
	}
	provider := map[string]any{
		"name":      name,
		"url":       scheme + "://" + l.listeners[r].Addr().String(),
		"read_only": r == readOnly,
		"scopes":    []string{fmt.Sprintf("acme/environment:lane%d-*", l.number)},
	}
	if r == tunnel {
		provider["routes"] = []any{map[string]any{"name": "attach", "kind": "mutation", "methods": []string{"POST"}, "path": "/upload", "upgrade": true}}
	}
	return provider
}

func (l *lane) nameProvider(r route) string { return fmt.Sprintf("%s%d", r, l.number) }

func (l *lane) newScope() string {
	l.jobs++
	return fmt.Sprintf("acme/environment:lane%d-%d", l.number, l.jobs)
}

// prepare starts the provider of a sender, and returns the sender with its address.
func (l *lane) prepare(t *testing.T, s sender, b behaviour) (sender, *reception) {
	s.Provider = l.nameProvider(s.Route)
	s.RealAddress = l.listeners[s.Route].Addr().String()
	return s, receive(t, l.listeners[s.Route], s, b)
}

// listEffectStates returns what the sidecar has recorded for the connections of a scope.
func (n *node) listEffectStates(t *testing.T, scope string) (states []string) {
	response, err := n.client.API().Effects(t.Context(), &pb.EffectsRequest{Scope: scope})
	require.NoError(t, err)
	for _, e := range response.GetEffects() {
		states = append(states, e.GetState())
	}
	return states
}

// beSlow is a pause of a sender or a provider. It is an input of a trial: no test waits for a result with it.
func beSlow(pause time.Duration) {
	_ = clock.Wait(context.Background(), clock.System(), pause) // that context never ends
}
