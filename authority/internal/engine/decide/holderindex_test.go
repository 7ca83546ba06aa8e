package decide_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestHolderIndex_ChangesNoDecisionOfRandomBatches(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := newRandomCrowd(seed)
			for range 30 {
				r.passTime()
				var batch []decide.Action
				for range 1 + r.dice.IntN(12) {
					batch = append(batch, r.drawAction())
				}
				r.requireSameWithoutIndexes(t, batch)
				r.runActions(batch...)
			}
		})
	}
}

func TestHolderIndex_IsNotUsedForAKeep(t *testing.T) {
	t.Parallel()
	release := decide.Release(newWorld().addScope("pool", 2), lease.ReleaseRequest{Lease: "L"})
	require.True(t, release.MayUseShortCase())
	require.False(t, decide.WithKeep(release, lease.KeepRequest{}).MayUseShortCase())
}

func (w *world) requireSameWithoutIndexes(t *testing.T, batch []decide.Action) {
	cmds := toCommands(batch)
	needs := decide.Needs(cmds)
	needs.Scopes = append(needs.Scopes, w.listScopes()...)
	loaded := w.loadBatch(needs)
	wantChanges, want, err := w.decider.WithoutIndexes().Run(w.buildFacts(), cmds, loaded)
	require.NoError(t, err)
	changes, got, err := w.decider.Run(w.buildFacts(), cmds, loaded)
	require.NoError(t, err)
	require.Equal(t, want.WithoutFollowUps(), got.WithoutFollowUps())
	require.Equal(t, wantChanges, changes)
	require.Subset(t, got.Again, want.Again)
}

// randomCrowd has two scopes for shared jobs and a pool. The sessions c and d fall silent at times, with a grace.
type randomCrowd struct {
	*world
	dice   *rand.Rand
	shared []scope.Scope
	pool   scope.Scope
}

func newRandomCrowd(seed uint64) *randomCrowd {
	r := &randomCrowd{world: newWorld(), dice: rand.New(rand.NewPCG(seed, 0))}
	r.shared = []scope.Scope{r.addScope("api", 1), r.addScope("db", 1)}
	r.pool = r.addScope("pool", 12)
	for _, sc := range r.listScopes() {
		p := r.policies[sc]
		p.ClaimTimeout = 40 * time.Second
		p.HardReservations = r.dice.IntN(2) == 0
		p.MaxHold = pickOne(r.dice, 0, time.Minute, time.Hour)
		p.OnUncleanEnd = pickOne(r.dice, lease.FreeAfter, lease.FreeAfter, lease.FreeAfter, lease.ReconcileAfter)
		p.PassFor = pickOne(r.dice, 0, time.Minute)
		r.policies[sc] = p
	}
	r.openSessions("a", "b", "c", "d")
	for _, id := range []string{"c", "d"} {
		s := r.sessions[id]
		s.Grace = time.Hour
		r.sessions[id] = s
	}
	return r
}

func pickOne[T any](dice *rand.Rand, choices ...T) T { return choices[dice.IntN(len(choices))] }

func (r *randomCrowd) passTime() {
	r.now = r.now.Add(time.Duration(1+r.dice.IntN(3)) * time.Second)
	for _, id := range []string{"a", "b", "c", "d"} {
		s := r.sessions[id]
		isSilent := s.ExpiresAt.Before(r.now)
		switch {
		case s.Grace > 0 && r.dice.IntN(8) == 0:
			s.ExpiresAt = r.now.Add(-5 * time.Second)
		case !isSilent || r.dice.IntN(5) == 0:
			s.ExpiresAt = r.now.Add(s.TTL)
		}
		r.sessions[id] = s
	}
	if r.dice.IntN(15) == 0 {
		p := r.policies[r.pool]
		p.Capacity = 4 + r.dice.IntN(12)
		r.policies[r.pool] = p
	}
}

func (r *randomCrowd) drawAction() decide.Action {
	sc := pickOne(r.dice, r.shared[0], r.shared[1], r.pool, r.pool)
	held := r.leasesOf(sc)
	roll := r.dice.IntN(200)
	switch {
	case roll == 0:
		return decide.Close("d", "nonce-d")
	case roll < 5:
		return r.drawReservation(sc)
	case roll < 12:
		return decide.GiveBack(sc, lease.GiveBackRequest{Session: "a", Nonce: "nonce-a", Lineage: "build"})
	case roll < 100 || len(held) == 0:
		return r.drawRequest(sc)
	}
	l := pickOne(r.dice, held...)
	if roll < 140 {
		return decide.Claim(sc, refOf(l))
	}
	if roll < 143 {
		return decide.ForceRelease(sc, lease.ForceReleaseRequest{Epoch: l.Epoch, Actor: "person:kim", Reason: "stuck"})
	}
	ending := lease.ReleaseRequest{Ref: refOf(l), Why: lease.Released}
	if roll >= 197 {
		ending.Why = lease.CallerGone
		ending.Quiescence.Unknown = 1
	}
	release := decide.Release(sc, ending)
	if roll < 160 {
		r.minted++
		return decide.WithKeep(release, lease.KeepRequest{LeaseID: fmt.Sprint("K", r.minted), For: time.Minute})
	}
	return release
}

func (r *randomCrowd) drawReservation(sc scope.Scope) decide.Action {
	r.minted++
	return decide.Reserve(sc, lease.ReserveRequest{
		ID:       fmt.Sprint("P", r.minted),
		Kind:     reservation.Units,
		On:       sc.String(),
		Owner:    "kim",
		Units:    1 + r.dice.IntN(r.policies[sc].Slots()),
		StartsAt: r.now.Add(pickOne(r.dice, time.Second, 70*time.Second, 2*time.Hour)),
		For:      20 * time.Second,
	})
}

func (r *randomCrowd) drawRequest(sc scope.Scope) decide.Action {
	asks := askOneUnitEach(sc)
	if sc == r.pool {
		asks[0].Units = pickOne(r.dice, 1, 1, 1, 2, 3)
	} else if r.dice.IntN(3) == 0 {
		asks = askOneUnitEach(r.shared...)
	}
	reserved := r.reservationsOf(sc)
	if len(reserved) > 0 && len(asks) == 1 && r.dice.IntN(6) == 0 {
		asks[0].Reservation = pickOne(r.dice, reserved...).ID
	}
	return r.buildRequest(pickOne(r.dice, "a", "b", "c", "d"), pickOne(r.dice, 0, 10*time.Second, time.Hour), func(v *waitqueue.Waiter) {
		r.copyPassFor(v)
		v.Live = r.dice.IntN(4) > 0
		v.Options.Shared = sc != r.pool && r.dice.IntN(10) > 0
		v.Lineage = pickOne(r.dice, "", "build", "build/"+v.ID, "build/"+v.ID, v.ID)
		v.IfKept = slices.ContainsFunc(r.leasesOf(sc), lease.Lease.IsKeep) && lease.PartOf(v.Lineage, "build")
	}, asks...)
}
