package doctor

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// It prints the time of a run with 2,000 nodes, 10,000 leases, 5,000 waiters and a million ended leases.
func TestARunReadsALargeAuthority(t *testing.T) {
	if os.Getenv("LONG") != "1" {
		t.Skip("it takes minutes: set LONG=1")
	}
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		b.fill(2000)
		b.addEnded(1_000_000)
		b.sql(`ANALYZE`)
		for range 3 {
			began := time.Now()
			r := b.runChecks()
			t.Logf("%s: %s %s", time.Since(began), resultOf(r, "epochs").Summary, resultOf(r, "long-wait").Summary)
			require.NotContains(t, failingChecks(r), "two-owners")
		}
	})
}

// fill adds nodes with five leases each, and a waiting request for every second lease.
func (b *bench) fill(nodes int) {
	for i := range nodes {
		n := b.Register(fmt.Sprint("node-", i), "forgeyard-sidecar/v1.4.0")
		var batch store.Batch
		var ch store.Changes
		for j := range 5 {
			l := b.held
			l.Scope, _ = scope.Parse(fmt.Sprintf("acme/environment:s-%d-%d", i, j))
			l.ID = fmt.Sprint("L", i, "-", j)
			l.Session = n.Session
			l.Node = n.Node
			batch.Scopes, ch.Leases = append(batch.Scopes, l.Scope), append(ch.Leases, l)
			ch.Scopes = append(ch.Scopes, lease.Record{Scope: l.Scope, Epoch: l.Epoch, State: lease.Open})
			if (i+j)%2 == 0 {
				ch.Waiters = append(ch.Waiters, waitqueue.Waiter{
					ID:            "W" + l.ID,
					Session:       n.Session,
					Node:          n.Node,
					Holder:        l.Holder,
					ScopeRequests: []waitqueue.ScopeRequest{{Scope: l.Scope, Units: 1}},
					State:         waitqueue.Waiting,
					EnqueuedAt:    time.Now(),
					OrderAt:       time.Now(),
					WaitUntil:     time.Now().Add(time.Hour),
				})
			}
		}
		b.write(batch, func(store.Loaded) store.Changes { return ch })
	}
}

// addEnded copies each of 10,000 leases as ended ones with lower epochs.
func (b *bench) addEnded(n int) {
	const same = `scope_id, scope, slots, exclusive, holder_kind, holder_id, session, node, purpose, acquired_at, claim_by, max_until,
		drain_until, drain_generation, drain_version, ended_by, end_detail, unknown_effects`
	b.sql(fmt.Sprintf(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO lease (id, epoch, state, ended_at, end_reason, %s) SELECT id || '-' || i, epoch - i, 'ended', acquired_at, 'released', %[2]s
		FROM lease, n WHERE state = 'live'`, n/10_000, same))
}
