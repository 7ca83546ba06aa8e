package scenario_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// waitTimeout bounds what must happen soon.
const waitTimeout = time.Minute

// queue is an authority, two nodes and a provider that compares tokens.
type queue struct {
	t        *testing.T
	b        *bench
	nodes    [2]*cluster.Sidecar
	clients  [2]*client.Client
	provider *provider.Provider
}

// fleetPolicy has a fleet of three runners beside what the scenarios have.
func fleetPolicy() map[string]any {
	p := noInspectionPolicy()
	p["rules"] = append(p["rules"].([]any), map[string]any{"match": "acme/runner-fleet:*", "why": "three runners", "requirement": "capacity", "capacity": 3})
	return p
}

// onBoth runs a test on each store, with nodes that own and wait on while an
// authority is restarted.
func onBoth(t *testing.T, test func(*queue)) { onBothWith(t, longSession(), test) }

// onBothWith has another session for the second node.
func onBothWith(t *testing.T, second cluster.Session, test func(*queue)) {
	t.Parallel()
	for _, store := range []string{"sqlite", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			test(startQueueWith(t, store, second))
		})
	}
}

func startQueue(t *testing.T, store string) *queue {
	t.Helper()
	return startQueueWith(t, store, longSession())
}

func startQueueWith(t *testing.T, store string, second cluster.Session) *queue {
	t.Helper()
	q := &queue{t: t, b: startWith(t, store, fleetPolicy()), provider: provider.New()}
	srv := httptest.NewServer(q.provider)
	t.Cleanup(srv.Close)
	for i, session := range []cluster.Session{longSession(), second} {
		q.nodes[i] = q.b.StartSidecar(cluster.SidecarConfig{
			Node:      fmt.Sprintf("node-%c", 'a'+i),
			Session:   session,
			Providers: []cluster.Provider{{Name: "plans", URL: srv.URL}},
		})
		var err error
		q.clients[i], err = client.Dial(q.nodes[i].Socket)
		require.NoError(t, err)
		t.Cleanup(func() { q.clients[i].Close() })
	}
	return q
}

func (q *queue) parseScope(text string) scope.Scope {
	s, err := scope.Parse(text)
	require.NoError(q.t, err)
	return s
}

// acquire holds a scope that is free.
func (q *queue) acquire(node int, s scope.Scope, opts ...client.Option) *client.Hold {
	q.t.Helper()
	h, err := q.clients[node].Acquire(timeoutContext(q.t, waitTimeout), s, opts...)
	require.NoError(q.t, err)
	return h
}

func (q *queue) release(h *client.Hold) {
	q.t.Helper()
	_, err := h.Release(timeoutContext(q.t, waitTimeout))
	require.NoError(q.t, err)
}

// waiter is somebody in the queue.
type waiter struct {
	q      *queue
	events chan client.Event
	got    chan *client.Hold
}

// enqueue puts somebody in the queue; at is his place there.
func (q *queue) enqueue(node int, s scope.Scope, at int, opts ...client.Option) *waiter {
	q.t.Helper()
	w := &waiter{q: q, events: make(chan client.Event, 1024), got: make(chan *client.Hold, 1)}
	go func() {
		h, err := q.clients[node].Acquire(q.t.Context(), s, append(opts, client.Wait(10*time.Minute), client.OnEvent(func(e client.Event) { w.events <- e }))...)
		if err != nil && q.t.Context().Err() == nil {
			q.t.Errorf("wait for %s: %v", s, err)
		}
		w.got <- h
	}()
	w.waitForEvent(func(e client.Event) bool { return e.Place.Position == at })
	return w
}

func (w *waiter) waitForEvent(want func(client.Event) bool) client.Event {
	w.q.t.Helper()
	for limit := time.After(waitTimeout); ; {
		select {
		case e := <-w.events:
			if want(e) {
				return e
			}
		case <-limit:
			require.FailNow(w.q.t, "never told")
		}
	}
}

func (w *waiter) waitForGrant() *client.Hold {
	w.q.t.Helper()
	select {
	case h := <-w.got:
		require.NotNil(w.q.t, h)
		return h
	case <-time.After(waitTimeout):
		require.FailNow(w.q.t, "never granted")
		return nil
	}
}

// TestWaitersOfTwoNodesAreServedInTheirOrder, each as soon as the one before lets
// go, and whatever becomes of the authority meanwhile (I11).
func TestWaitersOfTwoNodesAreServedInTheirOrder(t *testing.T) {
	onBoth(t, func(q *queue) {
		prod := q.parseScope("acme/environment:prod")
		held := q.acquire(0, prod)
		var waiting []*waiter
		for i := range 6 {
			waiting = append(waiting, q.enqueue(i%2, prod, i+1))
		}
		require.NoError(t, q.b.Authority.Kill())
		require.NoError(t, q.b.Authority.Restart(t.Context()))
		for _, w := range waiting {
			q.release(held)
			next := w.waitForGrant()
			require.Greater(t, next.Token(), held.Token())
			held = next
		}
	})
}

// TestFC37_ANewerRunBeginsWhenTheFormerHasSettled, not when it was told to stop.
//
// Promise: A run that a newer one replaces ends its work before the newer one starts.
// Limit: A command that ignores the signal TERM keeps the newer run waiting until it is killed.
func TestFC37_ANewerRunBeginsWhenTheFormerHasSettled(t *testing.T) {
	onBoth(t, func(q *queue) {
		t, group := q.t, q.parseScope("acme/workflow-group:shop-main")
		former := q.acquire(0, group, client.As(lease.HolderRun, "7"))
		speak := q.provider.Mute("/plans/shop")
		url, written := former.BaseURLs()["plans"]+"/plans/shop", make(chan int, 1)
		go func() { written <- sendPlan(t, url) }()
		require.Eventually(t, func() bool { return len(q.provider.Log()) == 1 }, waitTimeout, time.Millisecond)

		newer := q.enqueue(1, group, 1, client.As(lease.HolderRun, "8"), client.Mode(lease.ModeCancelPrevious))
		select {
		case <-former.Context().Done():
		case <-time.After(waitTimeout):
			require.FailNow(t, "nobody is told to stop")
		}
		var superseded *client.SupersededError
		require.ErrorAs(t, context.Cause(former.Context()), &superseded)
		require.Equal(t, "run 8", superseded.By)
		require.Equal(t, http.StatusPreconditionFailed, sendPlan(t, url), "nothing new starts")
		released := make(chan error, 1)
		go func() {
			_, err := former.Release(t.Context())
			released <- err
		}()
		require.Eventually(t, func() bool {
			status, err := q.nodes[0].Local().Status(t.Context())
			return err == nil && status.GetHolds()[0].GetState() == string(ownership.Releasing)
		}, waitTimeout, time.Millisecond)
		q.release(q.acquire(1, q.parseScope("acme/environment:prod"))) // the newer one's node is served, and yet:
		require.Empty(t, newer.got)
		require.Empty(t, released)
		speak()
		require.Equal(t, http.StatusNoContent, <-written)
		require.NoError(t, <-released)
		require.Greater(t, newer.waitForGrant().Token(), former.Token())
		promise.Kept(t, provider.Judge(q.provider.Log(), true))
	})
}

// sendPlan writes a plan and returns the status.
func sendPlan(t *testing.T, url string) int {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, url, strings.NewReader("plan"))
	if err != nil {
		t.Errorf("put: %v", err)
		return 0
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Errorf("put: %v", err)
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

// TestFC33_AnOperationNeverWaitsForItself: on its own node it shares what it
// holds, from another one it is refused at once.
//
// Promise: An operation never waits for itself.
// Limit: If one step of an operation died with its node, the authority refuses its next step on another node as
// self-deadlock until the old lease has ended. An inner run with --heir, or without the lineage of the outer one, waits
// for it until its --wait is over. Runs that share a lease and a job on another machine can also wait for each other
// until then.
func TestFC33_AnOperationNeverWaitsForItself(t *testing.T) {
	onBoth(t, func(q *queue) {
		prod := q.parseScope("acme/environment:prod")
		outer := q.acquire(0, prod, client.Lineage("flow-7"))
		inner := q.acquire(0, prod, client.Lineage("flow-7/inner"))
		require.Equal(q.t, outer.Lease(), inner.Lease())
		_, err := q.clients[1].Acquire(timeoutContext(q.t, waitTimeout), prod, client.Lineage("flow-7"), client.Wait(time.Hour))
		var refused *client.RefusedError
		require.ErrorAs(q.t, err, &refused)
		require.Equal(q.t, string(ownership.SelfDeadlock), refused.Reason)
		next := q.enqueue(1, prod, 1)
		q.release(outer)
		require.NoError(q.t, inner.Context().Err())
		require.Empty(q.t, next.got)
		q.release(inner)
		next.waitForGrant()
	})
}

// TestFC36_WhoLeavesInTheMomentOfTheGrantLeavesNoLease: the next one has the scope
// long before a grant that nobody claims would go back by itself.
//
// Promise: A caller that disconnects at the moment of the grant leaves no lease behind.
// Limit: A caller of /v1/acquire with wait that is frozen at that moment keeps the scope until it continues.
func TestFC36_WhoLeavesInTheMomentOfTheGrantLeavesNoLease(t *testing.T) {
	onBoth(t, func(q *queue) {
		prod := q.parseScope("acme/environment:prod")
		for range 20 {
			held := q.acquire(0, prod, client.Wait(waitTimeout))
			ctx, leave := context.WithCancel(q.t.Context())
			queued, left := make(chan struct{}, 1024), make(chan struct{})
			go func() {
				defer close(left)
				h, err := q.clients[1].Acquire(ctx, prod, client.Wait(time.Hour), client.OnEvent(func(e client.Event) {
					if e.Place.Request != "" {
						queued <- struct{}{}
					}
				}))
				if err == nil { // he was faster
					_, _ = h.Release(q.t.Context())
				}
			}()
			<-queued
			late := time.AfterFunc(rand.N(8*time.Millisecond), leave)
			q.release(held)
			began := time.Now()
			q.release(q.acquire(0, prod, client.Wait(waitTimeout)))
			require.Less(q.t, time.Since(began), 8*time.Second, "somebody who left had it") // a grant goes back by itself after ten
			<-left
			late.Stop()
			leave()
		}
	})
}

// TestFC01_AWaiterWhoseNodeWasSilentIsNotToldGranted: others were served meanwhile,
// and he waits again.
func TestFC01_AWaiterWhoseNodeWasSilentIsNotToldGranted(t *testing.T) {
	onBothWith(t, shortSession(), func(q *queue) {
		prod := q.parseScope("acme/environment:prod")
		held := q.acquire(0, prod)
		silent := q.enqueue(1, prod, 1)
		other := q.enqueue(0, prod, 2)
		require.NoError(q.t, q.nodes[1].Pause())
		q.release(held)
		now := other.waitForGrant()
		require.NoError(q.t, q.nodes[1].Resume())
		silent.waitForEvent(func(e client.Event) bool {
			require.NotEqual(q.t, ownership.Owned, e.State)
			return e.Successor != nil && e.Successor.Lease == now.Lease()
		})
		require.Empty(q.t, silent.got)
		q.release(now)
		require.Greater(q.t, silent.waitForGrant().Token(), now.Token())
	})
}

// TestAWaitOutlivesTheSidecar, and what the killed process had asked for is in
// nobody's way.
func TestAWaitOutlivesTheSidecar(t *testing.T) {
	onBoth(t, func(q *queue) {
		prod := q.parseScope("acme/environment:prod")
		held := q.acquire(0, prod)
		w := q.enqueue(1, prod, 1)
		require.NoError(q.t, q.nodes[1].Kill())
		w.waitForEvent(func(e client.Event) bool { return e.Place.Request == "" })
		require.NoError(q.t, q.nodes[1].Restart(q.t.Context()))
		w.waitForEvent(func(e client.Event) bool { return e.Place.Request != "" })
		q.release(held)
		q.release(w.waitForGrant())
	})
}

// TestFC105_UnitsOfAFleetAreGuardedInTheirSlots: the token of the older of two
// leases is no stale one, until its slot is given on.
func TestFC105_UnitsOfAFleetAreGuardedInTheirSlots(t *testing.T) {
	onBoth(t, func(q *queue) {
		t := q.t
		fleet := q.parseScope("acme/runner-fleet:big")
		prod := q.parseScope("acme/environment:prod")
		older := q.acquire(0, prod, client.With(fleet, 2))
		runners, err := older.Of(fleet)
		require.NoError(t, err)
		require.Equal(t, []int{0, 1}, runners.Slots())
		newer := q.acquire(1, fleet)
		require.Equal(t, []int{2}, newer.Slots())
		for _, base := range []map[string]string{newer.BaseURLs(), runners.BaseURLs(), older.BaseURLs(), newer.BaseURLs()} {
			require.Equal(t, http.StatusNoContent, sendPlan(t, base["plans"]+"/plans/x"))
		}
		set := q.enqueue(1, fleet, 1, client.Units(2))
		q.release(newer)
		require.Empty(t, set.got, "one runner is not two")
		q.release(older)
		require.Len(t, set.waitForGrant().Slots(), 2)
	})
}
