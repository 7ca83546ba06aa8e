package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	// maxResetPause is how long a scope may wait for the next run of its hook. Retries pause for less.
	maxResetPause = 5 * time.Minute
	// maxResetTime bounds all runs together, because a node that crashes in each one reports no failure.
	maxResetTime = time.Hour
)

// Reset is the progress of a blocked scope that its policy leaves to a reset hook.
type Reset struct {
	// IsAutomatic says that no operator is needed: a hook takes the scope, or a drain has stopped it on purpose.
	IsAutomatic bool
	IsOverdue   bool   // a hook should have opened it by now
	IsFailing   bool   // it is overdue because the hook fails again and again. The retries go on
	IsStopped   bool   // a drain stops the retries
	IsDrained   bool   // a drain of ResetFacts.Reservations is in force
	Node        string // that runs the hook now; empty: none
	Failures    int
	LastFailure string

	// isDelayed is true if the present or next run starts more than maxResetPause after the scope was blocked.
	// Unlike IsOverdue, it stays true until the scope opens.
	isDelayed bool
	// hasLostHost is true if all nodes with the hook were dead at some time since the last reset.
	hasLostHost bool
}

// ResetFacts are the records of one scope from which its Reset follows.
type ResetFacts struct {
	Now          time.Time
	Record       lease.Record
	Policy       lease.Policy
	HasHook      bool
	Held         []lease.Lease
	Unsettled    []lease.Lease
	Reservations []reservation.Reservation // may include those of other scopes
}

// HasResetHook reports whether some node resets s after an unclean end.
func HasResetHook(core *coordinator.Core, s scope.Scope) bool {
	p := core.Config().Policies.Find(s).Policy
	return p.ResetHook != lease.NoResetHook || p.ResetsFreeScope
}

// DeriveReset returns nil unless the scope is blocked until a reset.
func (f ResetFacts) DeriveReset() *Reset {
	if f.Record.State != lease.Blocked || !f.Policy.ResetsBlockedScope() {
		return nil
	}
	r := &Reset{Failures: lease.CountFailedResets(f.Unsettled)}
	r.hasLostHost = slices.ContainsFunc(f.Unsettled, lease.Lease.HasLostHost)
	runStart := f.Now
	if at := slices.IndexFunc(f.Held, func(l lease.Lease) bool { return l.Purpose == lease.Clean }); at >= 0 {
		r.Node = f.Held[at].Node
		runStart = f.Held[at].AcquiredAt
	}
	ends := slices.SortedFunc(slices.Values(f.Unsettled), func(a, b lease.Lease) int { return a.EndedAt.Compare(b.EndedAt) })
	for _, l := range ends {
		r.LastFailure = cmp.Or(l.ResetFailure(), r.LastFailure)
	}
	r.IsDrained = f.isDrained()
	r.IsStopped = r.Failures > 0 && r.Node == "" && r.IsDrained
	hasHook := f.HasHook || r.Node != ""
	if !hasHook || len(ends) == 0 || f.isBeyondHook() {
		return r
	}
	isIdleTooLong := len(f.Held) == 0 && f.Now.Sub(ends[len(ends)-1].EndedAt) > maxResetPause
	isClosedTooLong := f.Now.Sub(ends[0].EndedAt) > maxResetTime
	r.IsFailing = !r.IsStopped && !isIdleTooLong && r.Failures >= lease.ResetAttemptsUntilOverdue
	isLate := isIdleTooLong || isClosedTooLong || r.IsFailing
	r.IsOverdue = !r.IsStopped && isLate
	r.IsAutomatic = !r.IsOverdue
	r.isDelayed = runStart.Sub(ends[0].EndedAt) > maxResetPause
	return r
}

func (f ResetFacts) isDrained() bool {
	return slices.ContainsFunc(f.Reservations, func(r reservation.Reservation) bool {
		return r.Kind == reservation.Drain && r.Covers(f.Record.Scope) && r.IsActiveAt(f.Now)
	})
}

// isBeyondHook reports whether a successful reset may not be enough, or an operator has taken over.
func (f ResetFacts) isBeyondHook() bool {
	isClaimed := slices.ContainsFunc(f.Held, func(l lease.Lease) bool { return l.Purpose == lease.Reconcile })
	isUnlisted := slices.ContainsFunc(f.Unsettled, lease.Lease.SkipsReset)
	mayStillBeUsed := f.Record.Forgotten || slices.ContainsFunc(f.Unsettled, hasSurvivors)
	return mayStillBeUsed || isClaimed || isUnlisted
}

// String says what happens to the scope, as a sentence without its full stop.
func (r *Reset) String() string {
	failed := fmt.Sprintf("its reset has failed %d times", r.Failures)
	if r.Failures == 1 {
		failed = "its reset has failed once"
	}
	switch {
	case r.IsFailing:
		return failed + ", and is still retried: " + r.LastFailure
	case r.IsOverdue && r.Failures > 0:
		return failed + ", and the retries are overdue: " + r.LastFailure
	case r.IsOverdue && r.hasLostHost:
		return "its reset is overdue, because its host was down"
	case r.IsOverdue:
		return "its reset is overdue"
	case r.IsStopped:
		return failed + ", and is not retried during the drain: " + r.LastFailure
	case r.Node != "" && r.Failures > 0:
		return failed + ", and node " + r.Node + " is retrying it: " + r.LastFailure
	case r.Node != "":
		return "node " + r.Node + " is resetting it"
	case r.IsAutomatic && r.Failures > 0:
		return failed + ", and is retried: " + r.LastFailure
	}
	return "it waits for its reset"
}

// readDrainsOfFailedResets returns the drains by their scopes. It reads none unless a reset has failed, because
// only then does a drain matter.
func (c *Coordinator) readDrainsOfFailedResets(ctx context.Context, all []ClosureFacts, now time.Time) (map[string][]reservation.Reservation, error) {
	if !slices.ContainsFunc(all, func(f ClosureFacts) bool { return lease.CountFailedResets(f.Unsettled) > 0 }) {
		return nil, nil
	}
	drains, err := c.cfg.Store.ListReservations(ctx, store.ReservationFilter{Kind: reservation.Drain, AsOf: now})
	if err != nil {
		return nil, fmt.Errorf("read the drains: %w", err)
	}
	byScope := map[string][]reservation.Reservation{}
	for _, r := range drains {
		byScope[r.On] = append(byScope[r.On], r)
	}
	return byScope, nil
}

// IsQuarantinedByReset reports whether a failed reset is the only known cause of a quarantine.
func (c Closure) IsQuarantinedByReset() bool { return c.isQuarantinedByReset }

// HasOnlyFailedResets reports whether a pattern may reopen the scope although it is not Clean: its hook has failed,
// and runs again before the next job. The hook also undoes its Calls.
func (c Closure) HasOnlyFailedResets() bool {
	return c.isQuarantinedByReset && c.Present.ID == "" && !slices.ContainsFunc(c.Unsettled, hasSurvivors)
}
