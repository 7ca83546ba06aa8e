package lease

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// canSkipClaim reports whether the lease is live at its grant. Without a claim, the authority cannot tell
// a lost response from running work, so the lease may end uncleanly although nothing ran. Such an end
// must not use up a reservation. It may block the scope only if the node can reopen it, by reporting
// that nothing ran (DESIGN 3, Session 6).
func (r AcquireRequest) canSkipClaim(p Policy) bool {
	isUnreservedWork := r.Purpose == Work && r.Reservation == ""
	nodeCanReopen := p.OnUncleanEnd == ReconcileAfter && r.Covered
	opensAgain := p.OnUncleanEnd == FreeAfter || r.isShared() || nodeCanReopen
	return r.Live && isUnreservedWork && opensAgain
}

// Acquire grants a scope or returns the refusal. It ends expired leases in the same
// Change (DESIGN 3, Session 3; FC-100). A grant is not ownership yet: its session must
// Claim it, unless it is live at once.
//
// No program calls Acquire; only tests and the conformance suite for stores do. The authority
// calls [Facts.Admit] and [Facts.Grant] itself, because it also serves queues and sets of
// scopes. See authority/internal/engine/decide.
func Acquire(f Facts, p Policy, c Case, r AcquireRequest) (Change, Answer) {
	s := c.Sessions[r.Session]
	if refused := f.CheckSession(s, r.Session, r.Nonce); refused != nil {
		return Change{}, *refused
	}
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	if a, ok := f.Admit(p, c, r); !ok {
		return ch, a
	}
	grant, a := f.Grant(p, c, c.Sessions[s.ID], r)
	return ch.merge(grant), a
}

// Admit says whether the scope would be granted now, or else why not: Busy when
// the end of a lease can help, Rejected otherwise. The caller must first apply [Facts.Settle] to c.
func (f Facts) Admit(p Policy, c Case, r AcquireRequest) (Answer, bool) {
	c = c.Apply(f.expireLeasesForGrant(p, c, r))
	if refused := f.checkGrantable(p, c, r); refused != nil {
		return *refused, false
	}
	return Answer{}, true
}

// checkGrantable is Admit without the step that ends expired leases in their grace. Like every check, it returns a
// refusal or nil.
func (f Facts) checkGrantable(p Policy, c Case, r AcquireRequest) *Answer {
	if refused := cmp.Or(f.CheckOwnedHere(c.Scope.Scope), Admissible(p, c, r)); refused != nil {
		return refused
	}
	if refused := checkNoSurvivors(c); refused != nil {
		return refused
	}
	if refused := f.checkNotAwaitingOperator(c.Scope); refused != nil {
		return refused
	}
	if refused := f.checkScopeState(p, c, r.Purpose); refused != nil {
		return f.preferDrainOrFreeze(p, c, r, refused)
	}
	if r.Purpose == Reconcile && p.OnlyOperatorsReopen {
		return new(rejectReopenByNode(c))
	}
	if r.Purpose == Clean {
		if refused := f.checkMayRetryReset(c); refused != nil {
			return refused
		}
		if refused := f.checkNoUnrecordedConnection(p, c.Scope, c.Sessions[r.Session]); refused != nil {
			return refused
		}
	}
	keep, isKept := c.findKeepFor(r)
	if refused := f.checkDomainAllowsGrant(c, r, isKept); refused != nil {
		return refused
	}
	if isKept {
		c = c.withoutKeep(p, keep, r)
	} else if r.IfKept {
		// There is no keep yet. But a job of the same pipeline holds the scope, and its release may make one.
		return new(f.busyAnswer(p, c))
	}
	if refused := f.checkReservations(p, c, r); refused != nil {
		return refused
	}
	return f.checkMustWait(p, c, r)
}

// Admissible returns the refusal of a request that the scope and its policy will never
// admit, or nil. Waiting cannot help such a request.
func Admissible(p Policy, c Case, r AcquireRequest) *Answer {
	if refused := cmp.Or(r.checkShared(p, c), r.checkUnits(p)); refused != nil {
		return refused
	}
	refuse := func(why Reason, format string, args ...any) *Answer {
		a := newRejection(why, fmt.Sprintf(format, args...))
		a.Epoch = c.Scope.Epoch
		return &a
	}
	s := c.Sessions[r.Session]
	needsVersion := p.Requirement == Optimistic && r.Purpose == Work
	switch {
	case s.TTL < p.MinTTL || s.TTL > p.MaxTTL:
		return refuse(TTLOutOfBounds, "session ttl %s: the scope allows %s to %s", s.TTL, p.MinTTL, p.MaxTTL)
	case r.IfKept && !c.isHeldByLineage(r):
		return refuse(NotKept, "the scope is not kept for %s, so others may have changed it", r.Lineage)
	case needsVersion && r.Expected == nil:
		return refuse(InvalidRequest,
			"expected_version is missing: an optimistic scope needs the epoch that you have read while it was free; the present epoch is %d",
			c.Scope.Epoch)
	case r.Expected != nil && *r.Expected > c.Scope.Epoch:
		return refuse(VersionConflict,
			"expected_version %d: the scope has never had this epoch; the present epoch is %d",
			*r.Expected, c.Scope.Epoch)
	case r.Expected != nil && !c.isUnchangedSince(*r.Expected, r):
		format := "expected_version %d: the scope was held again after you read this epoch; the present epoch is %d"
		if p.Requirement == Optimistic {
			// A retry with the present epoch alone would pass, and lose the other job's change.
			format += ". Read the epoch and your data again when `forgeyard explain` shows that the scope is free"
		}
		return refuse(VersionConflict, format, *r.Expected, c.Scope.Epoch)
	case r.isOutdated(c.Scope) && !r.Rollback:
		return refuse(Outdated, "%s", r.describeOutdated(c.Scope))
	}
	return nil
}

// CheckSession authenticates a request. It returns nil if the session id is alive and belongs to the
// process with this nonce, and otherwise the refusal. s is the stored record of that session.
func (f Facts) CheckSession(s Session, id, nonce string) *Answer {
	switch {
	case s.ID == "":
		return new(newRejection(SessionUnknown, unknownSessionDetail(id)))
	case s.End != SessionOpen:
		return new(newRejection(SessionEnded, fmt.Sprintf("session %s was %s", id, s.End)))
	case s.Nonce != nonce:
		return new(newRejection(WrongNonce, "another process of node "+s.Node+" resumed session "+id))
	case !f.Alive(s):
		return new(newRejection(SessionExpired, "session "+id+" has expired; it needs a heartbeat first"))
	}
	return nil
}

func unknownSessionDetail(id string) string { return "session " + id + " is unknown; register again" }

// checkScopeState refuses what the stored state of a scope does not admit. A
// blocked scope admits requests to reconcile, and requests to clean where the policy
// says so. An open one has nothing to reconcile, and admits a request to clean only as a health check.
func (f Facts) checkScopeState(p Policy, c Case, want Purpose) *Answer {
	r := f.EffectiveRecord(p, c.Scope)
	a := Answer{Code: Rejected, Detail: r.Reason, Epoch: r.Epoch}
	if len(c.Leases) > 0 {
		l := c.blockingLease()
		a.Holder = f.Summarize(l, c.Sessions[l.Session])
	}
	admitted := want == Reconcile || (want == Clean && p.ResetsBlockedScope())
	switch {
	case r.State == Quarantined:
		a.Reason = ScopeQuarantined
	case r.State == Blocked && !admitted:
		a.Reason = ScopeBlocked
	case r.State == Open && want == Clean && f.mayCheckHealth(p, c):
		return nil
	case r.State == Open && want != Work:
		a.Reason = NotBlocked
		a.Detail = "the scope is open: there is nothing to " + string(want)
	default:
		return nil
	}
	return &a
}

// Closed reports whether a request was refused because its scope is closed. Time and
// releases do not help then, but an operator may open the scope (DESIGN 3, Request 3).
func (a Answer) Closed() bool {
	switch a.Reason {
	case ScopeBlocked, ScopeQuarantined, ScopeFrozen, ScopeDrained, ScopeReserved, ReservationNotDue:
		return true
	default:
		return false
	}
}

// checkMustWait returns Busy for a scope that admits the request, but not yet. This is where a lease that still
// exists keeps the next holder out.
func (f Facts) checkMustWait(p Policy, c Case, r AcquireRequest) *Answer {
	if _, hasRoom := c.pickFreeSlots(p, r); !hasRoom {
		busy := f.busyAnswer(p, c)
		busy.Detail = joinDetail(c.describeSharedLimit(r), busy.Detail)
		return &busy
	}
	if f.Switchover {
		return &Answer{
			Code:       Busy,
			Reason:     Switchover,
			Epoch:      c.Scope.Epoch,
			RetryAfter: f.MaxTTL,
			Detail:     "a planned switchover of the database is in progress: no lease is granted until it has ended",
		}
	}
	return f.checkDataLossWait(p, c.Scope)
}

// checkDataLossWait returns Busy for a scope that looks free but cannot be granted yet:
// the store may have lost the lease of a holder that still trusts it (DESIGN 4.2, 5.8).
func (f Facts) checkDataLossWait(p Policy, r Record) *Answer {
	left := f.dataLossWaitLeft(0, f.scopeLockDelay(p))
	if left == 0 {
		return nil
	}
	rounded := left.Round(time.Millisecond)
	return &Answer{
		Code:       Busy,
		Reason:     HistoryCut,
		Epoch:      r.Epoch,
		RetryAfter: left,
		Detail:     "the database may have lost data: a holder that it no longer knows may still act for " + rounded.String(),
	}
}

func (f Facts) busyAnswer(p Policy, c Case) Answer {
	l := c.blockingLease()
	s := c.Sessions[l.Session]
	return Answer{
		Code:       Busy,
		Holder:     f.Summarize(l, s),
		Epoch:      c.Scope.Epoch,
		RetryAfter: f.retryAfterHint(p, l, s),
		Detail:     l.describeSurvivors(),
	}
}

// retryAfterHint returns the time after which l may expire. It only paces retries: a live session
// is usually renewed before then.
func (f Facts) retryAfterHint(p Policy, l Lease, s Session) time.Duration {
	until := s.ExpiresAt
	if l.State == Draining && !l.hasSurvivors() {
		until = l.DrainUntil
	}
	delay := f.scopeLockDelay(p)
	return f.timeUntil(until.Add(delay), s, delay)
}

// timeUntilEnd returns the time until ForecastEnd, for a lease that no grace outlasts.
func (f Facts) timeUntilEnd(p Policy, l Lease, s Session) time.Duration {
	return f.timeUntil(f.ForecastEnd(p, l, s), s, f.EndDelay(p, l, s))
}

// timeUntil returns the time until an end that follows a deadline of s after wait.
func (f Facts) timeUntil(end time.Time, s Session, wait time.Duration) time.Duration {
	left := end.Sub(f.Now)
	left = min(left, f.maxDeadlineAhead(s)+wait) // The clock may have been set back.
	pauseLeft := f.expiryPauseLeft(s.TTL, wait)
	return max(left, pauseLeft, 0)
}

// Grant gives the scope to s under a new epoch. Call it only after Admit has accepted the request.
// It also ends the expired leases that are in the way, and a keep for the lineage of a request that is not shared.
func (f Facts) Grant(p Policy, c Case, s Session, r AcquireRequest) (Change, Answer) {
	expired := f.expireLeasesForGrant(p, c, r)
	if len(expired.Leases) == 0 {
		return f.grantOrContinueKeep(p, c, s, r)
	}
	granted, a := f.grantOrContinueKeep(p, c.Apply(expired), s, r)
	if a.Code != Acquired {
		return granted, a
	}
	return expired.merge(granted), a
}

func (f Facts) grantOrContinueKeep(p Policy, c Case, s Session, r AcquireRequest) (Change, Answer) {
	k, isKept := c.findKeepFor(r)
	switch {
	case !isKept:
		return f.grantLease(p, c, s, r, nil)
	case r.isShared(): // the keep stays as it is
		return f.grantLease(p, c.withoutKeep(p, k, r), s, r, nil)
	}
	return f.continueKeep(p, c, s, r, k)
}

// grantLease makes the lease. It prefers the slots in kept to other free ones.
func (f Facts) grantLease(p Policy, c Case, s Session, r AcquireRequest, kept []int) (Change, Answer) {
	slots, ok := c.pickFreeSlots(p, r)
	if !ok {
		return Change{}, f.busyAnswer(p, c)
	}
	rec, err := f.withNextEpoch(p, c.Scope)
	if err != nil {
		return Change{}, newRejection(EpochExhausted, err.Error())
	}
	e := rec.Epoch
	s.SetVersion++
	l := Lease{
		ID:           r.LeaseID,
		Scope:        rec.Scope,
		Slots:        preferKeptSlots(p, kept, slots),
		Exclusive:    r.needsWholeScope(p),
		Holder:       r.Holder,
		Origin:       r.Origin,
		Session:      s.ID,
		Node:         s.Node,
		Epoch:        e,
		Purpose:      r.Purpose,
		State:        Granted,
		AcquiredAt:   f.Now,
		ClaimBy:      f.Now.Add(p.ClaimTimeout),
		Confirm:      p.ConfirmEach,
		Lineage:      r.Lineage,
		Ordinal:      r.Ordinal,
		Supersedable: r.Supersedable,
	}
	if r.Options.Leader && r.Purpose == Work {
		l.setMark(markLeader, "")
	}
	if r.isShared() {
		l.Ordinal = 0 // Its success says nothing about what the scope has deployed.
	}
	if r.GivenBackBy != "" {
		l.setMark(markGivenBack, r.GivenBackBy)
	}
	if r.canSkipClaim(p) {
		l.State = Live
	}
	if p.MaxHold > 0 {
		l.MaxUntil = f.Now.Add(p.MaxHold)
	}
	l.noteRunner(p, r)
	l.takeUncheckedEnd(&rec)
	l, consumed, limitedBy := f.applyReservationsToLease(p, c, r, l)
	ch := consumed.merge(Change{Scope: new(rec.withGrant(l)), Leases: []Lease{l}, Sessions: []Session{s}})
	ch.Audit = append(ch.Audit, f.auditRollback(r, rec, l)...)
	a := Answer{Code: Acquired, Lease: &l, Epoch: e, Version: s.Version(f.Generation), Reservation: limitedBy}
	if limitedBy != nil {
		a.Detail = "the lease ends no later than " + timetext.Format(l.MaxUntil.UTC()) + ": " + limitedBy.String()
	}
	return ch, a
}

// needsWholeScope reports whether the request needs the scope for itself alone.
func (r AcquireRequest) needsWholeScope(p Policy) bool {
	admitsOthers := r.Beside || r.isShared()
	return r.Purpose != Work || (p.Requirement == Exclusive && !admitsOthers)
}

// unitsNeeded is what the request takes of the scope. A request that runs beside others takes 0.
func (r AcquireRequest) unitsNeeded(p Policy) int {
	if r.Purpose == Work && (r.Beside || p.Slots() == 0) {
		return 0
	}
	return max(r.Units, 1)
}

// pickFreeSlots returns the slots that the request would take now. ok is false while it has to wait for a lease to end.
//
// A scope with a capacity has that many numbered slots, and a lease takes the lowest free ones. An exclusive scope has
// only slot 0. The slots in use are counted from the leases and never stored, so no counter can drift (FC-14).
func (c Case) pickFreeSlots(p Policy, r AcquireRequest) (taken []int, ok bool) {
	units := r.unitsNeeded(p)
	if units == 0 {
		return []int{}, true
	}
	if r.isShared() {
		return c.pickSharedSlot()
	}
	used := map[int]bool{}
	for _, l := range c.Leases {
		// The lease decides this and not the policy, which may have got a capacity since the grant.
		if l.Exclusive || l.IsShared() {
			return nil, false
		}
		for _, slot := range l.Slots {
			used[slot] = true
		}
	}
	if c.hidden.areShared() {
		return nil, false
	}
	inUse := len(used) + len(c.hidden.listSlots())
	if r.needsWholeScope(p) {
		return []int{0}, inUse == 0
	}
	for slot := c.hidden.skipTaken(0); slot < p.Slots() && len(taken) < units; slot = c.hidden.skipTaken(slot + 1) {
		if !used[slot] {
			taken = append(taken, slot)
		}
	}
	// After the capacity was lowered, more units may be in use than the scope has (FC-16).
	fitsCapacity := inUse+units <= p.Slots()
	return taken, len(taken) == units && fitsCapacity
}

// blockingLease is the lease that is named to a request that has to wait: the first that takes
// units. A keep goes before the shared leases beside it, which may come and go while it lasts.
func (c Case) blockingLease() Lease {
	at := slices.IndexFunc(c.Leases, Lease.hasOrdinarySlot)
	if at < 0 {
		at = slices.IndexFunc(c.Leases, Lease.IsShared)
	}
	return c.Leases[max(at, 0)]
}

func (r AcquireRequest) checkUnits(p Policy) *Answer {
	if r.Units < 0 {
		return new(newRejection(InvalidRequest, fmt.Sprintf("units %d: must be above 0", r.Units)))
	}
	units := r.unitsNeeded(p)
	if r.Purpose == Work && units > p.Slots() {
		return new(newRejection(NeverFits, fmt.Sprintf("units %d: the scope has only %d", units, p.Slots())))
	}
	return nil
}
