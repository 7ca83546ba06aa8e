package decide_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Another command of the batch has locked a free device, and only the head of the queue is loaded.
func TestANewRequestTakesNoDeviceBeforeTheWholeQueueIsLoaded(t *testing.T) {
	t.Parallel()
	at := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	devices, _ := inventory.Parse([]inventory.Entry{
		{Scope: "acme/device:a1", Labels: map[string]string{"model": "a"}}, {Scope: "acme/device:b1", Labels: map[string]string{"model": "b"}},
	})
	free := inventory.NewFreeList(inventory.New(devices))
	free.Record(inventory.Observation{Device: devices[1]})
	policyOf := func(scope.Scope) lease.Policy { return lease.Policy{Requirement: lease.Exclusive, MaxTTL: time.Minute} }
	decider := decide.Decider{
		Policies: policyOf,
		Devices: decide.Devices{
			Free:  free,
			Rules: inventory.Rules{PolicyOf: policyOf, MayAcquire: func(string, scope.Scope) error { return nil }},
		},
	}
	queue, a1 := free.Inventory().QueueOf(devices[0]), devices[0].Scope
	waiterFor := func(id string, labels device.Labels) waitqueue.Waiter {
		return waitqueue.Waiter{
			ID:            id,
			Session:       "s",
			Node:          "lab",
			Holder:        lease.Holder{Kind: lease.HolderRun, ID: id},
			Purpose:       lease.Work,
			WaitUntil:     at.Add(time.Hour),
			ScopeRequests: []waitqueue.ScopeRequest{{Scope: queue, Lease: id}},
			Devices:       []waitqueue.DeviceRequest{{Labels: labels, Lease: "lease-" + id}},
		}
	}
	loaded := store.Loaded{
		Now:        at,
		Generation: 1,
		Scopes:     map[scope.ID]lease.Record{queue.ID(): {Scope: queue, State: lease.Open, Queued: store.Heads + 1}, a1.ID(): {Scope: a1, State: lease.Open}},
		Sessions:   map[string]lease.Session{"s": {ID: "s", Node: "lab", Nonce: "nonce", TTL: time.Minute, ExpiresAt: at.Add(time.Minute)}},
	}
	for i := range store.Heads {
		loaded.Stand(queue.ID(), waiterFor(fmt.Sprint(i), "model=b").Enqueue(at.Add(-time.Second), 0), false)
	}

	request := decide.Submit(decide.Submission{Waiter: waiterFor("new", "model=a"), Nonce: "nonce", Wait: time.Hour})
	_, _, err := decider.Run(lease.Facts{Now: at, Generation: 1, Pause: lease.NoPause(), MaxTTL: time.Minute}, []decide.Command{{Action: request}}, loaded)
	var lacks *decide.MoreLocksError
	require.ErrorAs(t, err, &lacks)
	require.Equal(t, []scope.Scope{queue}, lacks.Whole)
}
