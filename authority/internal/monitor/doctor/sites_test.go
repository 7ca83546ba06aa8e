package doctor

import (
	"errors"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

const acme = "acme/*"

// fakeRestoreMarker is a restore marker whose writes can fail.
type fakeRestoreMarker struct{ err error }

func (*fakeRestoreMarker) Load() (domain.State, error) { return domain.State{}, nil }
func (o *fakeRestoreMarker) Save(domain.State) error   { return o.err }

// site makes the authority the site east, which owns acme/* with the standby west. change alters that
// row, and it is stored past the rules. The generation of the domain lies above that of the authority.
func (b *bench) site(change func(r *domain.Row, now time.Time)) {
	cache := b.Engine.Domains()
	was, err := cache.Read(b.t.Context())
	require.NoError(b.t, err)
	rest := domain.Row{Pattern: domain.Rest, Site: "east", Generation: was.Generation + 1}
	row := domain.Row{Pattern: acme, Site: "east", Standby: "west", Generation: was.Generation + 5}
	change(&row, was.Now)
	require.NoError(b.t, b.store.SaveSites(b.t.Context(), store.SiteChange{
		Read:    was.ReplicaStatus,
		Version: ulid.Make().String(),
		State: domain.State{
			Site:       "east",
			Founder:    "east",
			Serial:     was.State.Serial + 1,
			Generation: was.Generation,
			DataLossAt: was.DataLossAt,
			Peers:      []domain.Peer{{Name: "west", Told: time.Hour}},
			Rows:       []domain.Row{rest, row},
		},
	}))
	_, err = cache.Read(b.t.Context())
	require.NoError(b.t, err)
	cache.SetPresence(domain.Presence{}.CameBack(b.engine.Boot().Add(time.Hour)))
}

func asItIs(*domain.Row, time.Time) {}

func handedOver(ago time.Duration, fetched bool) func(*domain.Row, time.Time) {
	return func(r *domain.Row, now time.Time) {
		r.Site = "west"
		r.Standby = "east"
		r.Exit = domain.ExitDone
		r.Unfetched = !fetched
		r.Last = domain.Move{Action: domain.HandedOver, At: now.Add(-ago)}
	}
}

func handingOver(since time.Duration) func(*domain.Row, time.Time) {
	return func(r *domain.Row, now time.Time) {
		r.Handover = domain.Handover{To: "west", Move: domain.Move{At: now.Add(-since)}}
	}
}

func unanswered(r *domain.Row, _ time.Time) { r.Unconfirmed, r.Exit = true, domain.ExitDraining }

func siteFaults() []fault {
	return []fault{
		{"a domain without an answer", "domains", Critical, "east came back and has no response from west", func(b *bench) {
			b.site(func(r *domain.Row, _ time.Time) { r.Unconfirmed = true }) // as after every start
			b.requireNoFindings()
			b.site(unanswered)
		}},
		{"an unseen domain", "domains", Warning, "acme/* was taken over 1h ago, and its scopes stay blocked", func(b *bench) {
			b.site(func(r *domain.Row, _ time.Time) { r.Unseen, r.Pause.For = r.Generation, time.Minute })
			b.requireNoFindings()
			b.site(func(r *domain.Row, now time.Time) { r.Unseen, r.Last.At = r.Generation, now.Add(-time.Hour) })
		}},
		{"unseen keys", "domains", Warning, "its idempotency keys are rejected", func(b *bench) {
			b.site(func(r *domain.Row, now time.Time) { r.UnseenKeys, r.Last.At = true, now })
		}},
		{"a handover that is not fetched", "handovers", Critical, "acme/* was handed over to west 10m ago", func(b *bench) {
			b.site(handedOver(0, false))
			b.requireNoFindings()
			b.site(handedOver(10*time.Minute, false))
		}},
		{"a handover that stands", "handovers", Warning, "began 20m ago", func(b *bench) {
			b.site(handingOver(10 * time.Minute))
			b.requireNoFindings()
			b.site(handingOver(20 * time.Minute))
		}},
		{"a partner that was never heard", "sites", Warning, "Site west has never responded", func(b *bench) {
			b.site(asItIs)
			b.requireNoFindings()
			b.clock.boot.Add(int64(2 * time.Minute))
		}},
		{"a tie", "generations", Critical, "Two sites claimed acme/* with the same generation", func(b *bench) {
			b.site(asItIs)
			b.Engine.Domains().RecordTie(acme)
		}},
		{"a generation of the future", "generations", Warning, "of acme/* lies more than a day ahead", func(b *bench) {
			b.site(func(r *domain.Row, _ time.Time) { r.Generation += 270 })
			b.requireNoFindings()
			b.site(func(r *domain.Row, _ time.Time) { r.Generation += 300 })
		}},
		{"a restore marker that fails", "site-memory", Warning, "no space left", func(b *bench) {
			b.outside.err = errors.New("no space left")
			b.site(asItIs)
		}},
		{"the epoch of a scope in a domain", "epochs", Critical, staging + " has epoch", func(b *bench) {
			b.site(asItIs)
			b.node.Release(b.node.Hold(staging, "a"))
			b.sql(`UPDATE scope SET epoch = 0 WHERE name = '` + staging + `'`)
		}},
	}
}

func TestOnlyASiteThatSharesADomainIsMissed(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 6, 1, 0, 0, 0, 0, time.UTC)
	missed := func(standby string, silent time.Duration) []finding {
		f := &facts{}
		f.Now, f.sites.Heard = now, map[string]time.Time{"west": now.Add(-silent)}
		f.sites.State = domain.State{
			Site:  "east",
			Peers: []domain.Peer{{Name: "west"}},
			Rows: []domain.Row{
				{Pattern: acme, Site: "east", Standby: standby}, {Pattern: "globex/*", Site: "west"},
			},
		}
		f.sites.sharedFor = new(carriedState).trackPartnerAges(0, f.sites.State)
		return checkPartnersHeard(f).findings
	}
	const months = 100 * 24 * time.Hour
	require.Empty(t, missed("", months))
	require.Empty(t, missed("west", 30*time.Second))
	require.Contains(t, missed("west", months)[0].Evidence, "Site west last responded 100 days ago")
}

func TestADomainThatHasMovedCausesNoFinding(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		b.site(asItIs)
		last := b.node.Hold(staging, "a")
		b.node.Release(last)
		b.requireNoFindings()
		b.sql(`UPDATE scope SET epoch = 0 WHERE name = '` + staging + `'`)
		b.requireFinding("epochs", Critical, staging)

		b.site(handedOver(time.Hour, true))
		b.requireNoFindings()
		b.site(func(r *domain.Row, _ time.Time) { r.Generation = last.Epoch.Generation() + epoch.Generation(2) }) // it came back
		b.requireNoFindings()
	})
}

func TestARequestThatWaitsForItsDomainIsNeitherOrphanedNorLate(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		b.changeWaiter(func(w *waitqueue.Waiter) { w.EnqueuedAt = w.EnqueuedAt.Add(-20 * time.Minute) })
		b.sql(`UPDATE lease SET state = 'ended'`)
		require.Equal(t, map[string]Severity{"orphaned-waiters": Warning, "long-wait": Warning}, failingChecks(b.runChecks()))
		b.site(unanswered)
		b.requireFinding("domains", Critical, acme)
	})
}

func TestI10_ADomainOfAnotherTenantIsNoFinding(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		b.site(unanswered)
		b.runChecks()
		for tenant, want := range map[string]Severity{"acme": Critical, "globex": OK} {
			r, err := b.doctor.Latest(access.Operator{Name: "developer", Roles: []access.Role{access.Read}, Tenants: []string{tenant}})
			require.NoError(t, err)
			require.Equal(t, want, resultOf(r, "domains").Severity, tenant)
		}
	})
}
