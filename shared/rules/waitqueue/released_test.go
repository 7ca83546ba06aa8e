package waitqueue_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// The code of release 0.4 has computed this value. Do not change it.
const releasedWaiter = `{"id":"R","session":"S","node":"a","holder":{"kind":"run","id":"job"},"origin":{"by":"kim"},"purpose":"work",` +
	`"lineage":"pipeline","asks":[{"scope":"acme/environment:prod","units":1,"lease":"L","expected":6,` +
	`"reservation":"V","override":"hotfix"}],"mode":"latest","priority":2,"ordinal":42,"supersedable":true,` +
	`"replaceable":true,"rollback":true,"heir":true,"if_kept":true,"finishing":true,"live":true,` +
	`"enqueued_at":"2027-01-02T03:04:05Z","asked_at":"2027-01-02T03:03:05Z","order_at":"2026-12-26T01:58:05Z",` +
	`"wait_until":"2027-01-02T04:04:05Z","state":"waiting","parked":"blocked: a lease has expired",` +
	`"parked_by":"acme/environment:prod","parked_for":"blocked","ended_at":"0001-01-01T00:00:00Z"}`

func TestWaiter_IsStoredAsInRelease04(t *testing.T) {
	t.Parallel()
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	at := time.Date(2027, 1, 2, 3, 4, 5, 0, time.UTC)
	w := waitqueue.Waiter{
		ID:            "R",
		Session:       "S",
		Node:          "a",
		Holder:        lease.Holder{Kind: lease.HolderRun, ID: "job"},
		Origin:        lease.Origin{By: "kim"},
		Purpose:       lease.Work,
		Lineage:       "pipeline",
		Mode:          lease.ModeLatest,
		Priority:      2,
		Ordinal:       42,
		Supersedable:  true,
		Replaceable:   true,
		Rollback:      true,
		Heir:          true,
		IfKept:        true,
		Finishing:     true,
		Live:          true,
		Covered:       true,
		ScopeRequests: []waitqueue.ScopeRequest{{Scope: prod, Units: 1, Lease: "L", Expected: new(epoch.Epoch(6)), Reservation: "V", Override: "hotfix"}},
		AskedAt:       at.Add(-time.Minute),
		WaitUntil:     at.Add(time.Hour),
	}
	w = w.Enqueue(at, time.Minute).ParkClosed(prod, lease.ScopeBlocked, "a lease has expired")

	stored, err := json.Marshal(w)
	require.NoError(t, err)
	require.Equal(t, releasedWaiter, string(stored))
	require.Equal(t, lease.AcquireRequest{
		Session:      "S",
		LeaseID:      "L",
		Holder:       lease.Holder{Kind: lease.HolderRun, ID: "job"},
		Origin:       lease.Origin{By: "kim"},
		Purpose:      lease.Work,
		Units:        1,
		Expected:     new(epoch.Epoch(6)),
		Lineage:      "pipeline",
		Ordinal:      42,
		Supersedable: true,
		Rollback:     true,
		Reservation:  "V",
		Override:     "hotfix",
		Live:         true,
		Covered:      true,
		IfKept:       true,
		Finishing:    true,
	}, w.Request(w.ScopeRequests[0]))
}
