package waitqueue_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// newLatestWaiter returns a request in mode latest for a scope whose holders are never superseded.
func newLatestWaiter(id string, after time.Duration) waitqueue.Waiter {
	w := newWaiter(id, after, 0, askForOneUnit("prod"))
	w.Mode = lease.ModeLatest
	w.Replaceable = true
	w.Purpose = lease.Work
	w.Node, w.Holder = "node-a", lease.Holder{Kind: lease.HolderRun, ID: id}
	return w
}

// Promise: Mode latest stops no running job, and never replaces a request with a higher ordinal, or a rollback,
// destroy, publish or migration.
// Limit: Without ordinals, an old request that is sent again can run after a newer one.
func TestLatestReplacesOnlyOlderVersionsOfTheSameWork(t *testing.T) {
	const (
		both    = "both stay"
		arrived = "the new one stays"
		waited  = "the waiting one stays"
	)
	type w = *waitqueue.Waiter
	for name, tc := range map[string]struct {
		change func(waiting, arrives w)
		want   string
	}{
		"a newer push":                     {func(_, _ w) {}, arrived},
		"the new one only queues":          {func(_, n w) { n.Mode, n.Replaceable = lease.ModeQueue, false }, both},
		"a rollback waits":                 {func(o, _ w) { o.Replaceable = false }, both},
		"a deployment waits in mode queue": {func(o, _ w) { o.Mode, o.Replaceable = lease.ModeQueue, false }, both},
		"a build waits in mode queue": {func(o, _ w) {
			o.Mode = lease.ModeQueue
			o.Replaceable = false
			o.Supersedable = true
		}, arrived},
		"the waiting one is parked":         {func(o, _ w) { o.Parked = "frozen" }, arrived},
		"the waiting one has a reservation": {func(o, _ w) { o.ScopeRequests[0].Reservation = "R1" }, both},
		"an heir waits":                     {func(o, _ w) { o.Heir = true }, both},
		"an heir arrives":                   {func(_, n w) { n.Heir = true }, both},
		"a pipeline waits for its keep":     {func(o, _ w) { o.Continues = true }, both},
		"a pipeline needs its keep":         {func(_, n w) { n.IfKept = true }, both},
		"a reconciler waits":                {func(o, _ w) { o.Purpose = lease.Reconcile }, both},
		"the waiting one needs more scopes": {func(o, _ w) { o.ScopeRequests = append(o.ScopeRequests, askForOneUnit("db")) }, both},
		"the new one needs more scopes":     {func(_, n w) { n.ScopeRequests = append(n.ScopeRequests, askForOneUnit("db")) }, both},
		"sets that overlap": {func(o, n w) {
			o.ScopeRequests, n.ScopeRequests = append(o.ScopeRequests, askForOneUnit("db")), append(n.ScopeRequests, askForOneUnit("cdn"))
		}, both},
		"equal sets": {func(o, n w) {
			o.ScopeRequests, n.ScopeRequests = append(o.ScopeRequests, askForOneUnit("db")), append(n.ScopeRequests, askForOneUnit("db"))
		}, arrived},
		"jobs of one matrix":    {func(o, n w) { o.Lineage, n.Lineage = "ci-7/arm", "ci-7/amd" }, both},
		"jobs of two pipelines": {func(o, n w) { o.Lineage, n.Lineage = "ci-7/arm", "ci-70/arm" }, arrived},
		"equal ordinals":        {func(o, n w) { o.Ordinal, n.Ordinal = 7, 7 }, both},
		"a higher ordinal":      {func(o, n w) { o.Ordinal, n.Ordinal = 7, 8 }, arrived},
		"a lower ordinal":       {func(o, n w) { o.Ordinal, n.Ordinal = 7, 6 }, waited},
		"a rollback arrives":    {func(_, n w) { n.Replaceable = false }, both},
		"a rollback with a lower ordinal": {func(o, n w) {
			o.Ordinal = 7
			n.Ordinal = 6
			n.Replaceable = false
		}, both},
		"a lower ordinal than one that stays": {func(o, n w) {
			o.Ordinal = 7
			n.Ordinal = 6
			o.Replaceable = false
		}, both},
		"only one has an ordinal":         {func(o, _ w) { o.Ordinal = 7 }, arrived},
		"an older one is sent again":      {func(_, n w) { n.AskedAt = start.Add(-time.Second) }, waited},
		"a newer one is sent again":       {func(_, n w) { n.AskedAt = start.Add(time.Second) }, arrived},
		"both are sent again":             {func(o, n w) { o.AskedAt, n.AskedAt = start.Add(-time.Hour), start.Add(-time.Second) }, arrived},
		"it meets its own former attempt": {func(o, n w) { n.AskedAt, n.Holder = start.Add(-time.Second), o.Holder }, arrived},
		"two runs with one holder": {func(o, n w) {
			n.AskedAt = start.Add(-time.Second)
			n.Holder = o.Holder
			n.Lineage = "run-1"
		}, waited},
		"ordinals count for more than times": {func(o, n w) {
			o.Ordinal = 7
			n.Ordinal = 8
			n.AskedAt = start.Add(-time.Second)
		}, arrived},
		"the clock was stepped back": {func(_, n w) { *n = newLatestWaiter("new", -time.Hour) }, arrived},
	} {
		waiting, arrives := newLatestWaiter("old", 0), newLatestWaiter("new", time.Minute)
		tc.change(&waiting, &arrives)
		r, got := waitqueue.Latest(arrives, []waitqueue.Waiter{waiting}, aging), both
		switch {
		case r.Newer != nil:
			got = waited
			require.Empty(t, r.Replaced, name)
		case len(r.Replaced) > 0:
			got = arrived
		default:
			require.Equal(t, arrives, r.Waiter, name)
		}
		require.Equal(t, tc.want, got, name)
	}
}

func TestLatestTakesThePlaceOfTheFirstThatItReplacesAndNotItsPriority(t *testing.T) {
	urgent := newLatestWaiter("urgent", time.Minute).Prioritize(10, aging)
	before, between := newWaiter("before", -time.Second, 0, askForOneUnit("prod")), newWaiter("between", time.Second, 0, askForOneUnit("prod"))
	r := waitqueue.Latest(newLatestWaiter("new", time.Hour), []waitqueue.Waiter{between, urgent, newLatestWaiter("first", 0), before}, aging)
	require.ElementsMatch(t, []string{"first", "urgent"}, waiterIDs(r.Replaced))
	require.Equal(t, []string{"before", "new", "between"}, waiterIDs(grantWhatFits([]waitqueue.Waiter{between, r.Waiter, before}, map[string]int{"prod": 3})))
	require.Equal(t, r.Waiter.Key(), r.Waiter.Prioritize(5, aging).Prioritize(0, aging).Key())
}
