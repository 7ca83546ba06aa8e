package fullstore_test

import (
	"crypto/sha256"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/fullstore"
	"github.com/forgeyard/concurrency/authority/internal/monitor/trends"
	"github.com/forgeyard/concurrency/authority/internal/monitor/webhook"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/internal/replica/sweeper"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

const prod = "acme/environment:prod"

// releasedStore hides every optional method of a store.
type releasedStore struct{ fullstore.Required }

func openReleasedStore(c clock.Clock) fullstore.Store {
	db := memory.New(memory.Config{Now: c.Now})
	return fullstore.Complete(releasedStore{db.Open(memory.Options{MaxTTL: time.Hour})})
}

func TestComplete_ReleasedStoreServesLeases(t *testing.T) {
	t.Parallel()
	s := openReleasedStore(clock.System())
	r := replicatest.Start(t, replicatest.Config{Store: s, Clock: clock.System(), Recovers: true})
	holder, waiter := r.Register("node-a", ""), r.Register("node-b", "")
	held := holder.Hold(prod, "web-6")
	waiter.Acquire(waiter.Acquisition(prod, "web-7", time.Hour), lease.Queued)

	maintenance := sweeper.NewMaintenance(r.Core)
	require.NoError(t, maintenance.Sweep(t.Context()))
	_, err := maintenance.SumTrends(t.Context())
	require.NoError(t, err)
	forecast, err := r.Operator.ForecastForceRelease(t.Context(), replicatest.Admin(), held.Scope, held.Epoch, false)
	require.NoError(t, err)
	require.Len(t, forecast.Granted, 1)

	ending := nodes.Ending{Why: lease.Released}
	_, _, err = r.Nodes.Release(t.Context(), holder.Caller, holder.Ref(held), ending)
	require.NoError(t, err)
	view, err := s.Scope(t.Context(), held.Scope)
	require.NoError(t, err)
	require.Len(t, view.Leases, 1)
	require.Equal(t, "node-b", view.Leases[0].Node)
}

func TestComplete_FeaturesWithoutAFallbackAreOff(t *testing.T) {
	t.Parallel()
	r := replicatest.Start(t, replicatest.Config{Store: openReleasedStore(clock.System()), Clock: clock.System()})

	_, err := r.Operator.ScopeTrends(t.Context(), replicatest.Admin(), "", trends.Day)
	require.ErrorContains(t, err, "keeps no trends")

	sender := webhook.New(webhook.Config{Core: r.Core, Log: zap.NewNop()})
	_, err = sender.ReplaceEndpoints(t.Context(), make([]webhook.Endpoint, 1))
	require.ErrorIs(t, err, webhook.ErrUnsupportedStore)

	hooks := r.Core.Config().ResetHooks
	node := store.Node{Name: "node-a", Tenants: []string{"acme"}}
	require.NoError(t, hooks.Declare(t.Context(), node, []store.ResetHook{{Match: "acme/*"}}))
	require.Equal(t, lease.NoResetHook, hooks.FindKind(parseScope(t, prod)))
}

func parseScope(t *testing.T, text string) scope.Scope {
	s, err := scope.Parse(text)
	require.NoError(t, err)
	return s
}

func TestComplete_HidesADataLossThatCouldNeverEnd(t *testing.T) {
	t.Parallel()
	s := openReleasedStore(clock.System())
	st, err := s.Enlist(t.Context(), store.Incarnation{ID: "I1", Recover: "a test"})
	require.NoError(t, err)
	require.True(t, st.Cut)
	require.Nil(t, st.DataLoss)
}

func TestComplete_KeepsTheMissingPartsOfACompletedStore(t *testing.T) {
	t.Parallel()
	wrapper := struct{ fullstore.Store }{openReleasedStore(clock.System())}
	require.False(t, fullstore.Complete(wrapper).Has(fullstore.Recovery))
}

func TestComplete_FallbacksReadLikeIndexes(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		indexed := db.Open(t, clock.System())
		r := replicatest.Start(t, replicatest.Config{Store: indexed, Clock: clock.System()})
		held := r.Register("node-a", "").Hold(prod, "web-6")
		other := r.Register("node-b", "")
		other.Hold(prod+"-eu", "web-7")
		other.Hold(prod+"-us", "web-8")
		reserve(t, r, reservation.Units, prod, prod+"-eu")
		reserve(t, r, reservation.Freeze, "acme/custom:*", "globex/*")
		scopes := []scope.Scope{held.Scope, parseScope(t, "acme/environment:never-used")}

		read := func(s fullstore.Store) []any {
			sessions, errSessions := s.SessionsByID(t.Context(), []string{held.Session, "unknown"})
			reservations, errReservations := s.ReservationsOn(t.Context(), scopes)
			records, errRecords := s.RecordsOf(t.Context(), []scope.Scope{held.Scope})
			page, total, errPage := s.ScopesAfter(t.Context(), nil, prod, 1)
			leases, errLeases := s.LeasesOn(t.Context(), scopes)
			require.NoError(t, errors.Join(errSessions, errReservations, errRecords, errPage, errLeases))
			require.Len(t, leases, 1)
			require.Len(t, reservations, 2)
			slices.SortFunc(reservations, func(a, b reservation.Reservation) int { return strings.Compare(a.On, b.On) })
			return []any{sessions, reservations, records, page, total, leases}
		}
		require.Equal(t, read(indexed), read(fullstore.Complete(releasedStore{indexed})))
	})
}

func reserve(t *testing.T, r *replicatest.Replica, kind reservation.Kind, patterns ...string) {
	for _, on := range patterns {
		made, _, err := r.Operator.CreateReservation(t.Context(), replicatest.Admin(), operator.Promise{
			CommandID: ulid.Make().String(),
			Kind:      kind,
			On:        on,
			Why:       "release",
			StartsAt:  time.Now().Add(time.Hour),
			For:       time.Hour,
		})
		require.NoError(t, err)
		require.Equal(t, lease.Done, made.Code, made.Detail)
	}
}

func TestPutNodeDecision_FallbackChangesOnlyTheState(t *testing.T) {
	t.Parallel()
	s := openReleasedStore(clock.System())
	admitted, err := s.SeeNode(t.Context(), store.Visit{Node: "node-a", Tenants: []string{"acme"}})
	require.NoError(t, err)
	revoked := admitted
	revoked.State = store.NodeRevoked
	revoked.ChangedBy = "person:sre"
	revoked.Reason = "stolen"
	require.NoError(t, s.PutNodeDecision(t.Context(), admitted, revoked, lease.Audit{}))
	refused, err := s.Refused(t.Context())
	require.NoError(t, err)
	require.Len(t, refused, 1)
	require.Equal(t, "stolen", refused[0].Reason)

	require.NoError(t, s.PutNodeDecision(t.Context(), refused[0], revoked, lease.Audit{}))
	again, err := s.Refused(t.Context())
	require.NoError(t, err)
	require.Equal(t, refused, again)
}

func TestLimitJoinToken_FallbackDeletesOnlyASpentToken(t *testing.T) {
	t.Parallel()
	s := openReleasedStore(clock.System())
	token := store.JoinToken{Hash: sha256.Sum256([]byte("secret")), Uses: 3, UsesLeft: 3, ExpiresAt: time.Now().Add(time.Hour)}
	require.NoError(t, s.PutJoinToken(t.Context(), token))
	limit := func(usesLeft int) bool {
		changed, err := s.LimitJoinToken(t.Context(), token.Hash, usesLeft)
		require.NoError(t, err)
		return changed
	}
	require.False(t, limit(1))
	require.True(t, limit(0))
	require.False(t, limit(0))
	_, err := s.SpendJoinToken(t.Context(), token.Hash)
	require.ErrorIs(t, err, store.ErrTokenRefused)
}

func TestPruneSteps_FallbackPrunesInOneStep(t *testing.T) {
	t.Parallel()
	c := clocktest.New(time.Now())
	s := openReleasedStore(c)
	require.NoError(t, s.Record(t.Context(), lease.Audit{Actor: lease.Authority, Action: "tested"}))
	c.Advance(time.Hour)

	steps := s.PruneSteps(store.Retention{Audit: time.Minute})
	require.Len(t, steps, 1)
	deleted, err := steps[0].Delete(t.Context(), 1)
	require.NoError(t, err)
	require.Zero(t, deleted, "a full batch would be repeated")
	lines, err := s.Audit(t.Context(), "", 10)
	require.NoError(t, err)
	require.Empty(t, lines)
}

func TestLogMissingParts_NamesWhatIsOff(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.WarnLevel)
	fullstore.LogMissingParts(zap.New(core), openReleasedStore(clock.System()), nil)
	require.Equal(t, 1, logs.Len())
	off := logs.All()[0].ContextMap()
	require.Len(t, off, 18)
	require.Equal(t, "each failover is a data loss", off["Recovery"])
}

func TestLogMissingParts_IsSilentForShippedStores(t *testing.T) {
	t.Parallel()
	inapplicable := map[string][]fullstore.Part{"sqlite": fullstore.SharedParts()}
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		core, logs := observer.New(zap.DebugLevel)
		fullstore.LogMissingParts(zap.New(core), db.Open(t, clock.System()), inapplicable[db.Kind])
		require.Empty(t, logs.All())
	})
}
