package clienttest

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// Config of a Cluster. The zero value works.
type Config struct {
	Tenants []string      // of every node; empty: acme
	Policy  policy.Config // as in the configuration of the authority
	Grace   time.Duration // session.grace of every node, for holds with client.Grace; zero: none
	// Providers answer the requests of Hold.HTTPClient, by the name of the provider.
	Providers map[string]http.Handler
	// Devices is the inventory for Client.AcquireAny: the labels of each device, by a scope such as
	// acme/device:phone-1.
	Devices map[string]map[string]string
}

func (c Config) listDevices() []inmemory.Device {
	var devices []inmemory.Device
	for _, name := range slices.Sorted(maps.Keys(c.Devices)) {
		devices = append(devices, inmemory.Device{Scope: name, Labels: c.Devices[name]})
	}
	return devices
}

// Cluster is one authority with its nodes. Call its methods, and those of its nodes, from the
// goroutine of the test. They fail the test on an error. They return when every other goroutine has
// reacted and is blocked again.
type Cluster struct {
	t         *testing.T
	cfg       Config
	clock     *machine
	providers providers
	nodes     map[string]*Node
	replica   sidecartest.Replica
}

// windDown passes after everything else has stopped, so that goroutines in a pause can end.
const windDown = 2 * time.Minute

// Run calls test with a new Cluster, in virtual time. All goroutines that test starts must end
// with it.
func Run(t *testing.T, cfg Config, test func(*testing.T, *Cluster)) {
	t.Helper()
	if len(cfg.Tenants) == 0 {
		cfg.Tenants = []string{"acme"}
	}
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { <-time.After(windDown) })
		c := &Cluster{t: t, cfg: cfg, clock: newMachine(), providers: serveProviders(t, cfg.Providers), nodes: map[string]*Node{}}
		c.startAuthority()
		test(t, c)
	})
}

func (c *Cluster) startAuthority() {
	var err error
	db := inmemory.NewDatabase(inmemory.DatabaseConfig{Now: c.clock.Now})
	c.replica.Replica, err = inmemory.New(inmemory.Config{Database: db, Clock: c.clock, Policy: c.cfg.Policy, Devices: c.cfg.listDevices()})
	require.NoError(c.t, err)
	require.NoError(c.t, c.replica.Start(c.t.Context()))
	runUntilCleanup(c.t, func(ctx context.Context) error {
		for c.clock.sleep(ctx, c.replica.Timing().Sweep) {
			c.replica.Lock()
			c.replica.Sweep(ctx)
			c.replica.Unlock()
		}
		return nil
	})
}

// runUntilCleanup runs loop until the cleanup of the test. Loops end in the reverse order of their start.
func runUntilCleanup(t *testing.T, loop func(context.Context) error) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- loop(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil && !errors.Is(err, context.Canceled) {
			t.Errorf("clienttest: %v", err)
		}
	})
}

// Advance lets d pass.
func (c *Cluster) Advance(d time.Duration) {
	c.clock.sleep(context.Background(), d)
	synctest.Wait()
}

// Scope parses a scope such as acme/environment:prod.
func (c *Cluster) Scope(text string) scope.Scope {
	c.t.Helper()
	s, err := scope.Parse(text)
	require.NoError(c.t, err)
	return s
}

// Occupy acquires a scope for another holder, on the node "other".
func (c *Cluster) Occupy(s scope.Scope, opts ...client.Option) *client.Hold {
	c.t.Helper()
	opts = append([]client.Option{client.As(lease.HolderController, "other")}, opts...)
	hold, err := c.Node("other").Client().Acquire(c.t.Context(), s, opts...)
	require.NoError(c.t, err)
	synctest.Wait()
	return hold
}
