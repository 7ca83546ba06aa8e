package doctor

import (
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/internal/replica/sweeper"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const staging = "acme/environment:staging"

type fault struct {
	name, check string
	severity    Severity
	evidence    string
	plant       func(*bench)
}

func TestEachPlantedFaultIsFoundExactly(t *testing.T) {
	t.Parallel()
	for _, list := range [][]fault{ownershipFaults(), outcomeFaults(), queueFaults(), nodeFaults(), replicaFaults(), siteFaults(), webhookFaults()} {
		for _, f := range list {
			t.Run(f.name, func(t *testing.T) {
				t.Parallel()
				replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
					b := newBench(t, db)
					b.requireNoFindings()
					f.plant(b)
					b.requireFinding(f.check, f.severity, f.evidence)
				})
			})
		}
	}
}

func TestUnknownCalls_CountOnlyIfTheyWouldBlock(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		const shop = "acme/custom:shop"
		b := newBench(t, db)
		b.connectOwner(b.node, b.node.Hold(shop, "leader"), 50)
		b.requireNoFindings()

		changed := append(rules(3), policy.Rule{Match: shop, Why: "it deploys now", OnUncleanEnd: lease.ReconcileAfter})
		require.Empty(t, b.Policies.Replace(policy.Config{Version: 1, Rules: changed}))
		b.requireFinding("unknown-calls", Warning, "has 50 writes")
	})
}

// The step that a finding names must end it. Each of these is what the command does.
func TestTheNextStepEndsTheFinding(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		b.changeWaiter(func(w *waitqueue.Waiter) { w.Session = "gone" })
		b.requireFinding("orphaned-waiters", Warning, "does not exist")
		b.Core.RecheckQueues()
		require.NoError(t, sweeper.NewMaintenance(b.Core).Sweep(t.Context()))
		b.requireNoFindings()

		orphan := b.node.Hold(fleet, "orphan")
		b.sql(`UPDATE lease SET session = 'gone' WHERE holder_id = 'orphan'`)
		b.requireFinding("unreconciled", Warning, "does not exist")
		b.runChecksUntil("unreconciled", OK, func() { // it works when the expiry pause of the start is over
			_, _, err := b.Operator.ForceRelease(t.Context(), replicatest.Admin(), operator.ForceRelease{
				CommandID: ulid.Make().String(),
				Scope:     fleet,
				Epoch:     orphan.Epoch,
				Reason:    "expired and not ended",
			})
			require.NoError(t, err)
		})

		b.sql(`UPDATE scope SET epoch = 0 WHERE name = '` + fleet + `'`)
		b.requireFinding("epochs", Critical, fleet)
		_, err := b.Engine.Recover(t.Context(), "an epoch fell")
		require.NoError(t, err)
		require.NotContains(t, failingChecks(b.runChecks()), "epochs")
	})
}

func ownershipFaults() []fault {
	twoInOneSlot := func(b *bench) lease.Lease {
		b.node.Hold(fleet, "a")
		second := b.node.Hold(fleet, "b")
		b.sql(`UPDATE lease SET slots = (SELECT slots FROM lease WHERE holder_id = 'a') WHERE holder_id = 'b'`)
		return second
	}
	return []fault{
		{"two leases in one slot", "two-owners", Critical, "both hold slot 0", func(b *bench) { twoInOneSlot(b) }},
		{"a scope in quarantine", "two-owners", Critical, "records contradict each other", func(b *bench) {
			b.Core.SettleAll(b.t.Context(), []scope.Scope{twoInOneSlot(b).Scope})
			b.sql(`UPDATE lease SET state = 'ended' WHERE state = 'draining'`)
		}},
		{"a quarantine whose reason reads like a failed reset", "two-owners", Critical, "records contradict each other", func(b *bench) {
			b.Core.SettleAll(b.t.Context(), []scope.Scope{twoInOneSlot(b).Scope})
			b.sql(`UPDATE lease SET state = 'ended' WHERE state = 'draining'`)
			b.sql(`UPDATE scope SET reason = 'the reset hook is innocent' WHERE state = 'quarantined'`)
		}},
		{"over capacity", "two-owners", Warning, "capacity of 2, and 3 units are held", func(b *bench) {
			for range 3 {
				b.node.Hold(fleet, "a")
			}
			require.Empty(b.t, b.Policies.Replace(policy.Config{Version: 1, Rules: rules(2)}))
		}},
		{"a node that owns what another was given", "two-owners", Critical, "Node node-b reports that it holds " + staging, func(b *bench) {
			other := b.Register("node-b", "")
			former := other.Hold(staging, "former")
			other.Release(former)
			b.node.Hold(staging, "next")
			b.connectOwner(other, former, 0)
		}},
		{"the epoch of a held scope", "epochs", Critical, prod + " has epoch", func(b *bench) { b.sql(`UPDATE scope SET epoch = epoch - 1`) }},
		{"the epoch of an idle scope", "epochs", Critical, staging + " has epoch", func(b *bench) {
			b.node.Release(b.node.Hold(staging, "a"))
			b.sql(`UPDATE scope SET epoch = 0 WHERE name = '` + staging + `'`)
		}},
		{"the generation", "epochs", Critical, "The store has generation", func(b *bench) { b.sql(`UPDATE authority SET generation = generation - 1`) }},
		{"a blocked scope", "unreconciled", Warning, staging + " has been blocked for", func(b *bench) { b.block(staging, false) }},
		{"a lease without a session", "unreconciled", Warning, "its session does not exist", func(b *bench) { b.sql(`UPDATE lease SET session = 'gone'`) }},
	}
}

// block lets a lease expire, with or without a call in flight.
func (b *bench) block(name string, call bool) {
	gone := b.Register("gone-"+ulid.Make().String()[20:], "")
	l := gone.Hold(name, "dies")
	if call {
		e := effect.Effect{ID: ulid.Make().String(), Lease: l.ID, Scope: l.Scope, Provider: "cloud", Operation: "deploy", Safety: effect.InspectBeforeRetry, State: effect.Started}
		require.NoError(b.t, b.store.Report(b.t.Context(), gone.Node, []effect.Effect{e}))
	}
	gone.Close()
	b.Core.SettleAll(b.t.Context(), []scope.Scope{l.Scope})
}

func outcomeFaults() []fault {
	lostKey := func(b *bench) idempotency.Record {
		gone := b.Register("node-b", "")
		r := gone.BeginKey("deploy-42", 1).Record
		gone.Close()
		return *r
	}
	return []fault{
		{"a call of an ended lease", "unknown-calls", Warning, "The outcome of deploy at cloud is unknown", func(b *bench) {
			b.block(staging, true)
			b.doctor.cfg.Limits.Ignore = append(b.doctor.cfg.Limits.Ignore, "unreconciled") // the scope is blocked too
		}},
		{"a call of a running lease", "unknown-calls", Warning, "has 2 writes with an unknown outcome", func(b *bench) { b.connectOwner(b.node, b.held, 2) }},
		{"a key that is unknown", "unknown-keys", Warning, "deploy-42", func(b *bench) {
			lostKey(b)
			b.node.BeginKey("deploy-42", 1)
		}},
		{"a key whose lost owner nobody has noticed", "unknown-keys", Warning, "began 1h ago on node node-b", func(b *bench) {
			r := lostKey(b)
			r.BegunAt = r.BegunAt.Add(-time.Hour)
			b.write(store.Batch{Keys: []idempotency.Name{r.Name}}, func(store.Loaded) store.Changes { return store.Changes{Keys: []idempotency.Record{r}} })
		}},
		{"a slow idempotency store", "idempotency-store", Warning, "took 2m", func(b *bench) { b.slowDownCall("ProbeKeys") }},
		{"an idempotency store that fails", "idempotency-store", Critical, "does not respond", func(b *bench) {
			b.sql(`ALTER TABLE idempotency RENAME TO elsewhere`)
			require.Equal(b.t, Unknown, resultOf(b.runChecks(), "unknown-keys").Severity)
			b.doctor.cfg.Limits.Ignore = append(b.doctor.cfg.Limits.Ignore, "unknown-keys")
		}},
	}
}

func (b *bench) reserve(on string, units int) reservation.Reservation {
	a, _, err := b.Operator.CreateReservation(b.t.Context(), replicatest.Admin(), operator.ReservationRequest{
		CommandID: ulid.Make().String(),
		On:        on,
		Units:     units,
		Owner:     "nightly",
		Why:       "load test",
		For:       2 * time.Hour,
	})
	require.NoError(b.t, err)
	require.NotNil(b.t, a.Reservation, a.Detail)
	return *a.Reservation
}

func queueFaults() []fault {
	return []fault{
		{"a reservation that no longer fits", "orphaned-reservations", Warning, "needs 3 units of " + fleet + ", which now has 2", func(b *bench) {
			b.reserve(fleet, 3)
			b.requireNoFindings()
			require.Empty(b.t, b.Policies.Replace(policy.Config{Version: 1, Rules: rules(2)}))
		}},
		{"a reservation that nobody uses", "orphaned-reservations", Warning, "nobody has used it", func(b *bench) {
			b.reserve(fleet, 1)
			b.doctor.cfg.Limits.UnusedReservation = time.Nanosecond
		}},
		{"a waiter without a session", "orphaned-waiters", Warning, "its session does not exist", func(b *bench) {
			b.changeWaiter(func(w *waitqueue.Waiter) { w.Session = "gone" })
		}},
		{"a waiter past its time", "orphaned-waiters", Warning, "its deadline passed 10m ago", func(b *bench) {
			b.changeWaiter(func(w *waitqueue.Waiter) { w.WaitUntil = w.EnqueuedAt.Add(-10 * time.Minute) })
		}},
		{"a waiter for a free scope", "orphaned-waiters", Warning, prod + " is free", func(b *bench) {
			b.changeWaiter(func(w *waitqueue.Waiter) { w.EnqueuedAt = w.EnqueuedAt.Add(-10 * time.Minute) })
			b.sql(`UPDATE lease SET state = 'ended'`)
		}},
		{"a long wait", "long-wait", Warning, `for 20m, in a queue of 1. It is held by run:first on node-a`, func(b *bench) {
			b.changeWaiter(func(w *waitqueue.Waiter) { w.EnqueuedAt = w.EnqueuedAt.Add(-20 * time.Minute) })
		}},
		{"a growing queue", "growing-queue", Warning, "grew from 1 to 13 requests within 5m", func(b *bench) {
			b.clock.boot.Add(int64(150 * time.Second))
			b.queue(prod, 6)
			b.requireNoFindings()
			b.clock.boot.Add(int64(150 * time.Second))
			b.queue(prod, 6)
		}},
		{"a queue near its limit", "growing-queue", Warning, "has 18 requests, and rejects new ones at 20", func(b *bench) {
			for range 3 {
				b.node.Hold(fleet, "a")
			}
			b.queue(fleet, 18)
		}},
	}
}

func (b *bench) storeHealthReport(r nodehealth.Report) {
	r.Observed, r.UncertainAfter = time.Hour, 45*time.Second
	require.NoError(b.t, b.store.ReportHealth(b.t.Context(), []store.HealthReport{{Node: b.node.Node, Tenants: b.node.Tenants, Report: r, At: time.Now()}}))
}

func nodeFaults() []fault {
	visit := func(b *bench, v store.Visit) {
		v.Node, v.Tenants = b.node.Node, b.node.Tenants
		_, err := b.store.SeeNode(b.t.Context(), v)
		require.NoError(b.t, err)
	}
	once := nodehealth.Past{Ago: 10 * time.Minute, Lasted: 4 * time.Second, Cause: nodehealth.StoodStill}
	return []fault{
		{"a silent node", "renewals", Warning, "Node node-a has leases, and has not renewed them", func(b *bench) { b.renewedAgo(b.node, 50*time.Second) }},
		{"a slow node", "renewals", Warning, "usually takes 6s", func(b *bench) {
			b.storeHealthReport(nodehealth.Report{Renewal: nodehealth.Renewal{Usual: time.Millisecond, Slowest: 40 * time.Second}})
			b.requireNoFindings()
			b.storeHealthReport(nodehealth.Report{Renewal: nodehealth.Renewal{Usual: 6 * time.Second}})
		}},
		{"a node with a full disk", "renewals", Warning, "The disk of node node-a is full", func(b *bench) {
			b.storeHealthReport(nodehealth.Report{DiskFull: true})
		}},
		{"a node with a failing disk", "renewals", Warning, "The disk of node node-a fails", func(b *bench) {
			b.storeHealthReport(nodehealth.Report{DiskFailing: true})
		}},
		{"a flapping node", "renewals", Warning, "was uncertain 2 times", func(b *bench) {
			b.storeHealthReport(nodehealth.Report{Uncertain: []nodehealth.Past{once}})
			b.requireNoFindings()
			b.storeHealthReport(nodehealth.Report{Uncertain: []nodehealth.Past{once, {Ago: time.Minute, Lasted: time.Second, Cause: nodehealth.SlowDisk}}})
		}},
		{"the clock of a node", "clocks", Warning, "node node-a is 30s behind", func(b *bench) { b.storeHealthReport(nodehealth.Report{ClockAhead: new(-30 * time.Second)}) }},
		{"a sidecar that is too new", "versions", Warning, "newer than forgeyard-authority/v1.4.0", func(b *bench) {
			visit(b, store.Visit{Software: "forgeyard-sidecar/v1.5.0 (5c1e07a431b2)"})
		}},
		{"the certificate of a node", "certificates", Warning, "node node-a expires in 2 days", func(b *bench) {
			const day = 24 * time.Hour
			visit(b, store.Visit{Certificate: store.Certificate{Issuer: "ca", IssuedAt: time.Now().Add(-28 * day), ExpiresAt: time.Now().Add(2*day + time.Hour)}})
		}},
	}
}

func replicaFaults() []fault {
	return []fault{
		{"the clock of the replica", "clocks", Critical, "replica replica-1 is 1h ahead of", func(b *bench) { b.clock.wall.Add(int64(time.Hour)) }},
		{"a clock that jumped", "clocks", Warning, "The clock of the store jumped", func(b *bench) {
			b.engine.boot.Add(int64(time.Minute))
			require.NoError(b.t, b.Engine.Renew(b.t.Context()))
		}},
		{"a newer schema", "versions", Warning, "The database has schema 9999", func(b *bench) {
			b.sql(`INSERT INTO goose_db_version (version_id, is_applied) VALUES (9999, true)`)
		}},
		{"the certificate of the server", "certificates", Critical, "tls.certificate of replica replica-1 expires in 3 days", func(b *bench) {
			server := Certificate{Field: "tls.certificate", ExpiresAt: time.Now().Add(73 * time.Hour), Command: "renew"}
			b.doctor.cfg.Certificates = func() []Certificate { return []Certificate{server} }
		}},
		{"a changed line of the audit log", "audit-chain", Critical, "differs from its chain in 1 place", func(b *bench) {
			b.reserve(fleet, 1)
			b.requireNoFindings()
			b.sql(`UPDATE audit SET reason = 'nothing happened' WHERE seq = (SELECT min(seq) FROM audit)`)
			_, err := b.Operator.VerifyAudit(b.t.Context(), replicatest.Admin(), "", "")
			require.NoError(b.t, err)
		}},
		{"an audit chain that lags", "audit-chain", Warning, "is 1h old and not chained", func(b *bench) {
			b.unchained = true
			b.write(store.Batch{}, func(l store.Loaded) store.Changes {
				return store.Changes{Audit: []lease.Audit{{At: l.Now.Add(-time.Hour), Actor: "authority", Action: "lease-expired"}}}
			})
		}},
		{"a slow store", "store", Warning, "A small read took 2m", func(b *bench) { b.slowDownCall("Replicas") }},
	}
}
