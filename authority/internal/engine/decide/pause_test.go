package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func newWaiter(id string, s scope.Scope) waitqueue.Waiter {
	return waitqueue.Waiter{
		ID:            id,
		Session:       "a",
		Node:          "node-a",
		Holder:        lease.Holder{Kind: lease.HolderRun, ID: id},
		Purpose:       lease.Work,
		WaitUntil:     now.Add(time.Hour),
		ScopeRequests: []waitqueue.ScopeRequest{{Scope: s, Units: 1, Lease: "lease-" + id}},
	}
}

// submitDuringSwitchover returns the response to a request that does not wait.
func submitDuringSwitchover(t *testing.T, d decide.Decider, l store.Loaded, w waitqueue.Waiter) lease.Answer {
	t.Helper()
	f := facts
	f.Switchover = true
	_, out, err := d.Run(f, []decide.Command{{Action: decide.Submit(decide.Submission{Waiter: w, Nonce: "nonce-a"})}}, l)
	require.NoError(t, err)
	return out.Results[0].Answer
}

func TestSubmit_NamesThePauseAndNotTheQueue(t *testing.T) {
	t.Parallel()
	prod := environmentScope(t, "prod")
	l := newLoaded(newSession("a"))
	l.Scopes[prod.ID()] = lease.Record{Scope: prod, State: lease.Open, Queued: 1}
	l.Stand(prod.ID(), newWaiter("first", prod).Enqueue(now.Add(-time.Second), 0), false)
	require.Equal(t, lease.Switchover, submitDuringSwitchover(t, decider, l, newWaiter("cron", prod)).Reason)
}

func TestSubmit_NamesThePauseInModeRejectNew(t *testing.T) {
	t.Parallel()
	prod := environmentScope(t, "prod")
	l := newLoaded(newSession("a"))
	l.Scopes[prod.ID()] = lease.Record{Scope: prod, State: lease.Open}
	w := newWaiter("cron", prod)
	w.Mode = lease.ModeRejectNew
	a := submitDuringSwitchover(t, decider, l, w)
	require.Equal(t, lease.Rejected, a.Code)
	require.Equal(t, lease.Switchover, a.Reason)
}

func TestSubmit_NamesThePauseForAFreeDevice(t *testing.T) {
	t.Parallel()
	devices, _ := inventory.Parse([]inventory.Entry{{Scope: "acme/device:a1", Labels: map[string]string{"model": "a"}}})
	free := inventory.NewFreeList(inventory.New(devices))
	d := decider
	d.Devices = decide.Devices{
		Free:     free,
		PolicyOf: d.Policies, MayAcquire: func(string, scope.Scope) error { return nil },
	}
	queue := free.Inventory().QueueOf(devices[0])
	l := newLoaded(newSession("a"))
	for _, s := range []scope.Scope{queue, devices[0].Scope} {
		l.Scopes[s.ID()] = lease.Record{Scope: s, State: lease.Open}
	}
	w := newWaiter("cron", queue)
	w.ScopeRequests[0].Units = 0
	w.Devices = []waitqueue.DeviceRequest{{Labels: "model=a", Lease: "lease-device"}}
	require.Equal(t, lease.Switchover, submitDuringSwitchover(t, d, l, w).Reason)
}
