package scenario_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
	"github.com/forgeyard/concurrency/sidecar/client/saga"
)

const (
	// asCaller makes the test's program a caller that is to be killed: the value
	// says how to reach each site.
	asCaller      = "FORGEYARD_TEST_SAGA"
	callersWithin = 8 * time.Second
)

// site is how to reach one domain.
type site struct{ Operator, Socket string }

func TestMain(m *testing.M) {
	if text := os.Getenv(asCaller); text != "" {
		fmt.Println(takeAndStay(text))
		os.Exit(1)
	}
	if socket := os.Getenv(asHolderOfMany); socket != "" {
		if err := holdManyScopes(socket); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if url := os.Getenv(asMigrator); url != "" {
		if err := runMigrations(url); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	if kind := os.Getenv(asService); kind != "" {
		fmt.Println(serveGuarded(kind, os.Args[1:]))
		os.Exit(1)
	}
	fixture.Main(m)
}

// takeAndStay takes everything and never gives it back.
func takeAndStay(text string) error {
	sites := map[string]site{}
	if err := json.Unmarshal([]byte(text), &sites); err != nil {
		return err
	}
	domains, err := connectSites(sites)
	if err != nil {
		return err
	}
	held, err := domains.Acquire(context.Background(), saga.Request{Places: placesAtBothSites(), Within: callersWithin})
	if err != nil {
		return err
	}
	<-held.Context().Done()
	return context.Cause(held.Context())
}

// placesAtBothSites is the same environment of both sites.
func placesAtBothSites() []saga.Place {
	s, err := scope.New("acme", scope.Environment, "prod")
	if err != nil {
		panic(err)
	}
	return []saga.Place{{Domain: "east", Scope: s}, {Domain: "west", Scope: s}}
}

func connectSites(sites map[string]site) (saga.Domains, error) {
	domains := saga.Domains{}
	for name, s := range sites {
		authority, err := operator.Connect(s.Operator)
		if err != nil {
			return nil, err
		}
		sidecar, err := client.Dial(s.Socket)
		if err != nil {
			return nil, err
		}
		domains[name] = saga.Domain{Authority: authority, Sidecar: sidecar}
	}
	return domains, nil
}

// sites are two domains that share nothing but this machine.
type sites struct {
	t *testing.T
	saga.Domains
	how  map[string]site
	logs string
}

func twoSites(t *testing.T) sites {
	t.Helper()
	s := sites{t: t, how: map[string]site{}}
	session := cluster.Session{TTL: 6 * time.Second, Interval: 500 * time.Millisecond, UncertainAfter: 3 * time.Second, KillGrace: 500 * time.Millisecond, Margin: time.Second}
	for _, name := range []string{"east", "west"} {
		b := startBenchWith(t, cluster.Serving{
			Policy: noInspectionPolicy(),
			Timing: map[string]any{
				"max_ttl": session.TTL.String(), "lock_delay": "1.2s", "interval": "1s", "sweep": "200ms", "sweep_grace": "500ms",
			},
		})
		s.how[name] = site{b.Authority.OperatorConfig, b.StartSidecar(cluster.SidecarConfig{Node: "node-" + name, Session: session}).Socket}
		s.logs = b.Dir
	}
	var err error
	s.Domains, err = connectSites(s.how)
	require.NoError(t, err)
	t.Cleanup(func() {
		for _, d := range s.Domains {
			require.NoError(t, d.Sidecar.Close())
			require.NoError(t, d.Authority.(*operator.Authority).Close())
		}
	})
	return s
}

// startCaller starts a process that takes everything.
func (s sites) startCaller() *cluster.Process {
	s.t.Helper()
	how, err := json.Marshal(s.how)
	require.NoError(s.t, err)
	p, err := cluster.Start(cluster.Command{Name: "caller", Path: os.Args[0], Env: []string{asCaller + "=" + string(how)}, Dir: s.logs})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { p.Kill() })
	return p
}

// countReservedAndHeld returns the number of reservations and of leases at both sites.
func (s sites) countReservedAndHeld() (reserved, held int) {
	s.t.Helper()
	for _, d := range s.Domains {
		reservations, err := d.Authority.ListReservations(s.t.Context(), &pb.ListReservationsRequest{})
		require.NoError(s.t, err)
		leases, err := d.Authority.ListLeases(s.t.Context(), &pb.ListLeasesRequest{})
		require.NoError(s.t, err)
		reserved, held = reserved+len(reservations.GetReservations()), held+len(leases.GetLeases())
	}
	return reserved, held
}

// waitForCounts waits for a state of both sites.
func (s sites) waitForCounts(reserved, held int) {
	s.t.Helper()
	var p, h int
	reached := poll.Until(40*time.Second, 20*time.Millisecond, func() bool {
		p, h = s.countReservedAndHeld()
		return p == reserved && h == held
	})
	require.True(s.t, reached, "%d promised, %d held", p, h)
}

// Scopes of two authorities are had together or not at all, whoever wants them in
// whatever order, and a caller that dies leaves nothing beyond the expiry.
//
// Promise: A saga acquires scopes of several authorities together or not at all, and sagas never block each other
// forever.
// Limit: Between the first and the last grant, others see some of the scopes held. If the caller dies, a scope stays
// reserved until the reservation expires.
func TestFC35_TwoAuthoritiesGiveAllOrNothing(t *testing.T) {
	t.Parallel()
	s := twoSites(t)
	t.Run("opposite orders", s.neverDeadlock)

	west := placesAtBothSites()[1]
	other, err := s.Domains["west"].Sidecar.Acquire(timeoutContext(t, 20*time.Second), west.Scope)
	require.NoError(t, err)
	caller := s.startCaller()
	s.waitForCounts(2, 1) // it waits for the other one
	require.NoError(t, caller.Kill())
	died := time.Now()
	_, err = other.Release(t.Context())
	require.NoError(t, err)
	s.waitForCounts(0, 0)
	require.Less(t, time.Since(died), callersWithin+5*time.Second)

	caller = s.startCaller()
	s.waitForCounts(0, 2)
	require.NoError(t, caller.Kill())
	s.waitForCounts(0, 0)
	held, err := s.Acquire(timeoutContext(t, time.Minute), saga.Request{Places: placesAtBothSites()})
	require.NoError(t, err)
	_, err = held.Release(t.Context())
	require.NoError(t, err)
}

func (s sites) neverDeadlock(t *testing.T) {
	s.t = t
	var owner atomic.Int32
	var all sync.WaitGroup
	for i := range int32(3) {
		targets := placesAtBothSites()
		if i%2 == 1 {
			slices.Reverse(targets)
		}
		all.Go(func() {
			for range 4 {
				held, err := s.Acquire(t.Context(), saga.Request{Places: targets})
				if err != nil {
					t.Errorf("saga %d: %v", i, err)
					return
				}
				if !owner.CompareAndSwap(0, i+1) {
					t.Errorf("saga %d has what %d has", i+1, owner.Load())
				}
				owner.Store(0)
				if _, err := held.Release(t.Context()); err != nil {
					t.Errorf("saga %d: %v", i, err)
				}
			}
		})
	}
	all.Wait()
	s.waitForCounts(0, 0)
}
