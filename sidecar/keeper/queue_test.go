package keeper_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

var neighbour = &lease.Summary{Lease: "N", Epoch: 8, Holder: lease.Holder{Kind: lease.HolderDeployment, ID: "web-42"}}

// patiently is a request that waits.
func (b *bench) patiently() node.Request {
	r := b.request()
	r.Wait = time.Hour
	return r
}

// enqueued asks for something that is busy; the authority lets it wait.
func (b *bench) enqueued(r node.Request) (ownership.Key, node.AcquireCommand) {
	b.t.Helper()
	key, _, err := b.keeper.Start(b.t.Context(), r)
	require.NoError(b.t, err)
	return key, b.queued(key)
}

// queued answers the request that is made next.
func (b *bench) queued(key ownership.Key) node.AcquireCommand {
	b.t.Helper()
	c := b.link.next(acquires)
	c.answer(lease.Answer{Code: lease.Queued, Holder: neighbour, Version: b.at()})
	b.untilTerm(key, func(t ownership.Term) bool { return t.Place != nil && t.Place.Request == c.command.Acquire.Request })
	return *c.command.Acquire
}

// grants are the leases that a request gets by the session's set.
func grants(a node.AcquireCommand) []lease.Lease {
	var out []lease.Lease
	for _, request := range a.LeaseRequests {
		out = append(out, lease.Lease{
			ID:        request.Lease,
			Scope:     request.Scope,
			Holder:    a.Holder,
			Session:   session,
			Node:      "node-a",
			Exclusive: true,
			Slots:     []int{0},
			Epoch:     7,
			State:     lease.Granted,
		})
	}
	return out
}

// news is a newer set: the keeper is nudged, and the set waits to be sent.
func (b *bench) news() *call {
	b.t.Helper()
	b.version++
	b.keeper.Nudged(b.at())
	return b.link.next(fetches)
}

func (b *bench) tells(c *call, leases []lease.Lease, queueState ...node.QueueStatus) {
	b.t.Helper()
	set := node.Set{Version: b.at(), Remaining: b.budget.TTL, Waiting: queueState}
	for _, l := range leases {
		set.Leases = append(set.Leases, node.SetLease{Lease: l, OwnRemaining: -1})
	}
	c.set(set)
	b.eventually(func() bool { return b.keeper.Status().Version == set.Version }, "the set was not applied")
}

// over is a set that says why a lease has ended.
func (b *bench) over(c *call, id string, why lease.EndReason, held ...lease.Lease) {
	b.t.Helper()
	set := node.Set{Version: b.at(), Remaining: b.budget.TTL, Ended: []node.Ended{{Lease: lease.Lease{ID: id, State: lease.Ended, EndReason: why, EndDetail: "by run 8"}}}}
	for _, l := range held {
		set.Leases = append(set.Leases, node.SetLease{Lease: l, OwnRemaining: -1})
	}
	c.set(set)
}

func queueStatus(a node.AcquireCommand, s waitqueue.State) node.QueueStatus {
	return node.QueueStatus{Request: a.Request, State: s}
}

// claim answers the next claim.
func (b *bench) claim() node.LeaseRef {
	b.t.Helper()
	c := b.link.next(claims)
	ref := *c.command.Claim
	l := lease.Lease{ID: ref.Lease, Scope: ref.Scope, State: lease.Live}
	c.answer(lease.Answer{Code: lease.Claimed, Lease: &l, Version: b.at(), Remaining: b.budget.TTL, Receipt: []byte("seal")})
	return ref
}

// TestAWaiterIsServedByTheSet: one request, no retries; the grant comes with the
// set, its receipt with the claim.
func TestAWaiterIsServedByTheSet(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, asked := b.enqueued(b.patiently())
	require.InDelta(t, time.Hour, asked.Wait, float64(time.Second))
	require.Equal(t, neighbour, b.until(key, ownership.Waiting).Successor)
	for range 20 {
		b.advance(b.budget.Interval)
		b.beats()
	}
	require.Zero(t, b.link.asked(acquires), "a busy scope is asked for once")
	b.tells(b.news(), grants(asked), queueStatus(asked, waitqueue.Granted))
	require.Equal(t, asked.LeaseRequests[0].Lease, b.claim().Lease)
	require.Nil(t, b.until(key, ownership.Owned).Place)
	b.eventually(func() bool {
		receipts := b.cache.Receipts()
		return len(receipts) == 1
	}, "the receipt is not kept")
}

// TestAWaiterIsToldWhoGoesFirst, and whom he waits for now.
func TestAWaiterIsToldWhoGoesFirst(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, asked := b.enqueued(b.patiently())
	for position := 2; position > 0; position-- {
		c := b.beatUntilCall(queuePolls)
		require.Equal(t, asked.Request, c.place)
		queueState, now := queueStatus(asked, waitqueue.Waiting), *neighbour
		now.Lease = fmt.Sprint("N", position)
		queueState.Position, queueState.HeldBy = position, &now
		c.reply <- outcome{stands: queueState}
		told := b.untilTerm(key, func(t ownership.Term) bool { return t.Place.Position == position })
		require.Equal(t, now.Lease, told.Successor.Lease)
	}
}

// TestWhyAWaiterLeaves is told in typed words.
func TestWhyAWaiterLeaves(t *testing.T) {
	t.Parallel()
	for why, want := range map[lease.Reason]ownership.Reason{
		lease.WaitOver: ownership.WaitTimeout, lease.ReplacedByNewer: ownership.Superseded, lease.Cancelled: ownership.Cancelled,
		lease.Outdated: ownership.Outdated, lease.NeverFits: ownership.NeverFits, lease.ScopeQuarantined: ownership.Blocked,
	} {
		t.Run(string(why), func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			key, asked := b.enqueued(b.patiently())
			terms, err := b.keeper.Watch(t.Context(), key)
			require.NoError(t, err)
			left := queueStatus(asked, waitqueue.Left)
			left.Reason, left.Detail = why, "by run 8"
			b.tells(b.news(), nil, left)
			last := drain(terms)
			require.Equal(t, ownership.Unowned, last.State)
			require.Equal(t, want, last.Reason)
			require.Contains(t, last.Detail, "by run 8")
			require.Zero(t, b.link.asked(cancels), "it waits no more")
		})
	}
}

func drain(notices <-chan node.Notice) node.Notice {
	var last node.Notice
	for n := range notices {
		last = n
	}
	return last
}

// TestAWaiterOfAScopeThatIsClosedIsRefused, unless it opens by itself or he wanted to stay.
func TestAWaiterOfAScopeThatIsClosedIsRefused(t *testing.T) {
	t.Parallel()
	const why = "blocked: lease X ended: expired"
	b := setup(t)
	key, asked := b.enqueued(b.patiently())
	notices, err := b.keeper.Watch(t.Context(), key)
	require.NoError(t, err)
	parked := queueStatus(asked, waitqueue.Waiting)
	parked.Parked = why
	b.tells(b.news(), nil, parked)
	last := drain(notices)
	require.Equal(t, ownership.Blocked, last.Reason)
	require.Equal(t, why, last.Detail)
	require.Nil(t, last.Successor, "who had it before is not why")
	require.Equal(t, asked.Request, b.link.next(cancels).command.Cancel.Request)

	key, asked = b.enqueued(b.patiently())
	parked.Request, parked.Parked = asked.Request, "cleaning: lease X ended: expired"
	b.tells(b.news(), nil, parked)
	b.untilTerm(key, func(t ownership.Term) bool { return t.Place.Parked == parked.Parked })
	parked.Parked = why

	stays := b.patiently()
	stays.Patient = true
	key, asked = b.enqueued(stays)
	parked.Request = asked.Request
	b.tells(b.news(), nil, parked)
	require.Equal(t, why, b.untilTerm(key, func(t ownership.Term) bool { return t.Place.Parked != "" }).Place.Parked)
	require.Equal(t, ownership.Waiting, b.term(key).State)
}

// TestTheReasonOfAParkedWaiterDecides, whatever the text beside it says. Without one the
// text does: that is an authority of the version before.
func TestTheReasonOfAParkedWaiterDecides(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, asked := b.enqueued(b.patiently())
	parked := queueStatus(asked, waitqueue.Waiting)
	parked.ParkedFor, parked.Parked = lease.ScopeCleaning, "blocked: a text that older programs would refuse"
	b.tells(b.news(), nil, parked)
	b.untilTerm(key, func(t ownership.Term) bool { return t.Place.ParkedFor == lease.ScopeCleaning })

	notices, err := b.keeper.Watch(t.Context(), key)
	require.NoError(t, err)
	parked.ParkedFor, parked.Parked = lease.ScopeQuarantined, "the device is broken"
	b.tells(b.news(), nil, parked)
	last := drain(notices)
	require.Equal(t, ownership.Blocked, last.Reason)
	require.Equal(t, "the device is broken", last.Detail)
}

// TestTheCallersPatienceEndsTheWait, at the authority too.
func TestTheCallersPatienceEndsTheWait(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, asked := b.enqueued(b.patiently())
	notices, err := b.keeper.Watch(t.Context(), key)
	require.NoError(t, err)
	b.advance(time.Hour)
	last := drain(notices)
	require.Equal(t, ownership.WaitTimeout, last.Reason)
	require.Equal(t, neighbour, last.Successor)
	c := b.link.next(cancels).command.Cancel
	require.Equal(t, asked.Request, c.Request)
	require.Equal(t, prod(t), c.Scopes[0])
}

// TestAGrantInTheLastMomentIsClaimed: the response to the claim may come a little late.
func TestAGrantInTheLastMomentIsClaimed(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.patiently()
	r.Wait = 2 * time.Second
	key, asked := b.enqueued(r)
	b.advance(1900 * time.Millisecond)
	b.tells(b.news(), grants(asked), queueStatus(asked, waitqueue.Granted))
	c := b.link.next(claims)
	b.advance(time.Second)
	l := grants(asked)[0]
	c.answer(lease.Answer{Code: lease.Claimed, Lease: &l, Version: b.at(), Remaining: b.budget.TTL})
	b.until(key, ownership.Owned)
}

// TestFC36_ACancelAgainstAGrantIsExactlyOneOfTheTwo: a caller who leaves in the
// moment of the grant leaves no lease behind, whatever is heard first.
func TestFC36_ACancelAgainstAGrantIsExactlyOneOfTheTwo(t *testing.T) {
	t.Parallel()
	b := setup(t)
	rng := rand.New(rand.NewPCG(36, 1))
	for range 100 {
		key, asked := b.enqueued(b.patiently())
		set, leases := b.news(), grants(asked)
		b.keeper.Abandon(key)
		withdrawn := b.link.next(cancels)
		answers := []func(){
			func() { withdrawn.answer(lease.Answer{Code: lease.AlreadyEnded, Version: b.at()}) },
			func() { b.tells(set, leases, queueStatus(asked, waitqueue.Granted)) },
		}
		rng.Shuffle(len(answers), func(i, j int) { answers[i], answers[j] = answers[j], answers[i] })
		for _, answer := range answers {
			answer()
		}
		b.eventually(func() bool {
			for b.link.asked(fetches) > 0 {
				b.link.next(fetches).set(node.Set{Version: b.at(), Remaining: b.budget.TTL, Leases: []node.SetLease{{Lease: leases[0], OwnRemaining: -1}}})
			}
			return b.link.asked(releases) > 0
		}, "the lease is left behind")
		r := b.link.next(releases)
		require.Equal(t, asked.LeaseRequests[0].Lease, r.command.Release.Lease)
		b.done(r)
		b.settle()
		require.Zero(t, b.link.asked(claims))
	}
}

// TestFC01_AGrantOfAnExpiredSessionIsNotTold: who waited under it waits under the
// next one, at the end of the queue.
func TestFC01_AGrantOfAnExpiredSessionIsNotTold(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, asked := b.enqueued(b.patiently())
	late := b.news()
	b.advance(b.budget.Interval)
	b.link.next(beats).answer(lease.Answer{Code: lease.Rejected, Reason: lease.SessionExpired})
	<-b.link.reregistered
	late.set(node.Set{Version: b.at(), Remaining: b.budget.TTL, Leases: []node.SetLease{{Lease: grants(asked)[0]}}})
	require.Equal(t, ownership.Waiting, b.term(key).State)
	require.NoError(t, b.keeper.Registered(t.Context(), node.Registered{Session: "another", LockDelay: b.budget.LockDelay, SentAt: b.clock.Boot()}))
	b.advance(time.Second)
	again := b.queued(key)
	require.NotEqual(t, asked.Request, again.Request)
	require.NotEqual(t, asked.LeaseRequests[0].Lease, again.LeaseRequests[0].Lease)
	require.Less(t, again.Wait, time.Hour, "his patience goes on")
	require.Zero(t, b.link.asked(claims))
	require.Zero(t, b.link.asked(cancels), "it ended with its session")

	left := queueStatus(again, waitqueue.Left) // an expiry that was acted upon before the session came back
	left.Reason = lease.SessionExpired
	b.tells(b.link.next(fetches), nil) // from before it waited
	b.tells(b.link.next(fetches), nil, left)
	require.NotEqual(t, again.Request, b.queued(key).Request)
}

// TestFC15_AGrantThatEndedUnclaimedIsAskedForAgain: one set may have been read in
// the middle of the grant, so two have to say so.
func TestFC15_AGrantThatEndedUnclaimedIsAskedForAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, asked := b.enqueued(b.patiently())
	b.tells(b.news(), nil, queueStatus(asked, waitqueue.Granted))
	again := b.link.next(fetches)
	require.Zero(t, b.link.asked(acquires))
	b.tells(again, nil, queueStatus(asked, waitqueue.Granted))
	require.NotEqual(t, asked.Request, b.queued(key).Request)
}

// TestFC37_WhoWasSupersededBeforeHisClaimDoesNotAskAgain: he would take the place of
// the newer one.
func TestFC37_WhoWasSupersededBeforeHisClaimDoesNotAskAgain(t *testing.T) {
	t.Parallel()
	for name, ends := range map[string]func(*bench) (ownership.Key, string, *call){
		"claimed too late": func(b *bench) (ownership.Key, string, *call) {
			key, l := b.granted(b.patiently())
			b.link.next(claims).answer(lease.Answer{Code: lease.Lost, Reason: lease.NoLease})
			return key, l.ID, b.link.next(fetches)
		},
		"told by a set": func(b *bench) (ownership.Key, string, *call) {
			key, l := b.granted(b.patiently())
			b.link.next(claims)
			return key, l.ID, b.news()
		},
		"told by a set that was not asked": func(b *bench) (ownership.Key, string, *call) {
			early := b.news()
			key, l := b.granted(b.patiently())
			b.link.next(claims)
			b.version++
			b.tells(early, nil)
			return key, l.ID, b.link.next(fetches)
		},
		"granted and over since the last set": func(b *bench) (ownership.Key, string, *call) {
			key, asked := b.enqueued(b.patiently())
			return key, asked.LeaseRequests[0].Lease, b.news()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			key, id, set := ends(b)
			require.Contains(t, set.known, id)
			notices, err := b.keeper.Watch(t.Context(), key)
			require.NoError(t, err)
			b.over(set, id, lease.Superseded)
			last := drain(notices)
			require.Equal(t, ownership.Superseded, last.Reason)
			require.Equal(t, "by run 8", last.Detail)
			b.advance(time.Second)
			b.turn()
			require.Zero(t, b.link.asked(acquires))
		})
	}
}

// TestARequestThatTheAuthorityForgotIsMadeAgain, after a cut of its history.
func TestARequestThatTheAuthorityForgotIsMadeAgain(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, asked := b.enqueued(b.patiently())
	set := b.news()
	require.Equal(t, []string{asked.Request}, set.waiting)
	b.tells(set, nil)
	require.NotEqual(t, asked.Request, b.queued(key).Request)
}

// TestARequestIsAskedAboutWhenASetWasOnItsWay that was not asked about it: what
// it says of the request nobody heard.
func TestARequestIsAskedAboutWhenASetWasOnItsWay(t *testing.T) {
	t.Parallel()
	b := setup(t)
	early := b.news()
	b.version-- // the request is queued before that
	key, asked := b.enqueued(b.patiently())
	b.version++
	b.tells(early, nil)
	late := b.link.next(fetches)
	require.Equal(t, []string{asked.Request}, late.waiting)
	terms, err := b.keeper.Watch(t.Context(), key)
	require.NoError(t, err)
	queueState := queueStatus(asked, waitqueue.Left)
	queueState.Reason = lease.ReplacedByNewer
	b.tells(late, nil, queueState)
	require.Equal(t, ownership.Reason(lease.ReplacedByNewer), drain(terms).Reason)
}

// TestWhatAFormerProcessWaitedForIsTakenBack: nobody waits for it any more.
func TestWhatAFormerProcessWaitedForIsTakenBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	_, asked := b.enqueued(b.patiently())
	b.stored()
	b.restart()
	b.register(true)
	b.advance(5 * time.Second) // its caller has not come back
	c := b.link.next(cancels)
	require.Equal(t, node.CancelCommand{Request: asked.Request, Scopes: []scope.Scope{prod(t)}}, *c.command.Cancel)
	c.answer(lease.Answer{Code: lease.Done})
	b.eventually(func() bool {
		left, err := b.cache.Load()
		return err == nil && len(left.Waiting) == 0
	}, "it is kept for the next process")
}

// TestAGrantThatTheSetBroughtFirstIsKept: the response to the request comes late, on a
// busy machine, and names what is held and claimed already.
func TestAGrantThatTheSetBroughtFirstIsKept(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _, err := b.keeper.Start(t.Context(), b.request())
	require.NoError(t, err)
	asked := b.link.next(acquires)
	granted := grants(*asked.command.Acquire)
	b.tells(b.news(), granted)
	b.claim()
	b.until(key, ownership.Owned)
	asked.answer(lease.Answer{Code: lease.Acquired, Lease: &granted[0], Epoch: granted[0].Epoch, Version: b.at(), Receipt: []byte("late")})
	b.eventually(func() bool {
		receipts := b.cache.Receipts()
		return len(receipts) == 1 && string(receipts[0].Seal) == "late"
	}, "the answer was not read")
	b.advance(b.budget.Interval)
	b.beats()
	require.Zero(t, b.link.asked(releases), "it is given back under the feet of its holder")
	require.Equal(t, ownership.Owned, b.term(key).State)
}

// TestAWaitThatEndsWithoutTheAuthorityBlamesNobody: what it said last may not be
// true any more.
func TestAWaitThatEndsWithoutTheAuthorityBlamesNobody(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.enqueued(b.patiently())
	notices, err := b.keeper.Watch(t.Context(), key)
	require.NoError(t, err)
	b.keeper.Disconnected()
	b.turn()
	b.advance(time.Hour)
	require.Equal(t, ownership.AuthorityUnreachable, drain(notices).Reason)
}

// TestAWaiterHearsThatTheAuthorityIsAway, and how he stands when it is back.
func TestAWaiterHearsThatTheAuthorityIsAway(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, asked := b.enqueued(b.patiently())
	parked := func(t ownership.Term) string { return t.Place.Parked }
	b.advance(b.budget.Interval)
	b.link.next(beats).fail(keeper.ErrUnreachable)
	b.turn()
	require.Empty(t, parked(b.term(key)), "one lost heartbeat is no news")
	b.eventually(func() bool {
		b.advance(b.budget.Interval)
		return parked(b.term(key)) == "the authority does not respond; it keeps the place in the queue"
	}, "the waiter was told nothing")

	b.interval()
	b.tells(b.link.next(fetches), nil, queueStatus(asked, waitqueue.Waiting))
	b.untilTerm(key, func(t ownership.Term) bool { return parked(t) == "" })
}

// TestFC15_AGrantIsNotClaimedForACallerThatStandsStill: it goes back after the claim timeout, and
// the next attempt needs the caller's word again.
func TestFC15_AGrantIsNotClaimedForACallerThatStandsStill(t *testing.T) {
	t.Parallel()
	b := setup(t)
	r := b.patiently()
	r.Claims = true
	key, asked := b.enqueued(r)
	b.tells(b.news(), grants(asked), queueStatus(asked, waitqueue.Granted))
	b.untilTerm(key, func(t ownership.Term) bool { return t.State == ownership.Acquiring && t.Lease != "" })
	require.Zero(t, b.link.asked(claims), "the caller has not said that it is there")
	b.over(b.news(), asked.LeaseRequests[0].Lease, lease.Unclaimed)
	b.until(key, ownership.Waiting)
	b.advance(time.Second)
	again := b.queued(key)
	b.tells(b.news(), grants(again), queueStatus(again, waitqueue.Granted))
	b.untilTerm(key, func(t ownership.Term) bool { return t.Lease == again.LeaseRequests[0].Lease })
	require.Zero(t, b.link.asked(claims))
	require.NoError(t, b.keeper.Claim(t.Context(), key))
	require.NoError(t, b.keeper.Claim(t.Context(), key), "a repeat changes nothing")
	require.Equal(t, again.LeaseRequests[0].Lease, b.claim().Lease)
	b.until(key, ownership.Owned)
	require.Zero(t, b.link.asked(claims))
}
