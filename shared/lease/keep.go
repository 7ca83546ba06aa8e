package lease

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// A keep is a lease that a pipeline has between two of its jobs (DESIGN 3, Keep). It has no
// session, so nothing runs under it and it always ends cleanly. Its holder is the lineage.

// HolderPipeline is the holder of a keep. No sidecar can ask for a lease of this kind.
const HolderPipeline HolderKind = "pipeline"

// The ends that only a keep has.
const (
	Continued   EndReason = "continued"    // the next job of its pipeline was granted the scope
	GivenBack   EndReason = "given-back"   // released by a job of its pipeline
	RanOut      EndReason = "ran-out"      // no job came in time
	ScopeClosed EndReason = "scope-closed" // its scope was blocked or quarantined
)

// NotKept refuses a request that demands a keep and finds none. With Done it says that a
// release has made no keep.
const NotKept Reason = "not-kept"

// ScopeKept is the reason of a set that is parked until the keep of another pipeline ends.
const ScopeKept Reason = "scope-kept"

// DefaultMaxKeep bounds a keep where the policy sets neither MaxKeep nor MaxHold.
const DefaultMaxKeep = 24 * time.Hour

// LongestKeep is the longest time for which one release can keep a scope.
func (p Policy) LongestKeep() time.Duration { return cmp.Or(p.MaxKeep, p.MaxHold, DefaultMaxKeep) }

// IsKeep reports whether l keeps its scope for the next job of a pipeline.
func (l Lease) IsKeep() bool { return l.Holder.Kind == HolderPipeline }

// KeptFor reports whether l is a keep that a request of this lineage continues, or shares.
func (l Lease) KeptFor(lineage string) bool { return l.IsKeep() && PartOf(lineage, l.Lineage) }

// GivenBackBy names who has given the scope back while the job of l had it, or is empty. The release
// of such a lease makes no keep. A reclaimed lease counts as given back, because the failover may have
// lost a give-back, and so does a recalled delegation.
func (l Lease) GivenBackBy() string {
	if l.EndReason != "" {
		return ""
	}
	if l.hasMark(markReclaimed) {
		return "a failover"
	}
	marks := l.CurrentMarks()
	return cmp.Or(marks[markGivenBack], marks[markRecalled])
}

// isSessionless reports whether no sidecar acts under l. Such a lease ends when its time is up.
func (l Lease) isSessionless() bool { return l.isHeldByOperator() || l.IsKeep() }

// KeepRequest asks that a release keeps the scope for the lineage of its lease.
type KeepRequest struct {
	LeaseID string // ULID, fresh
	For     time.Duration
}

// Keep adds a keep to a release. ch and a are the results of Release or Cleaned on c. The release
// takes effect in any case. The answer has the keep as its Holder, or the reason NotKept.
func Keep(f Facts, p Policy, c Case, ch Change, a Answer, r KeepRequest) (Change, Answer) {
	if a.Code != Done {
		return ch, a
	}
	release := ch
	isResetDue := a.Lease.IsResetDue() && c.Scope.State == Open
	if isResetDue {
		ch = postponeReset(release, *a.Lease)
	}
	after := c.Apply(ch)
	k, why := f.buildKeep(p, c, after, *a.Lease, r)
	if why != "" {
		a.Reason, a.Detail = NotKept, why
		return release, a
	}
	k = k.MadeBy(*a.Lease)
	if isResetDue {
		k.setMark(markResetDue, "")
		a.Lease = new(ch.Leases[0])
	}
	rec := after.Scope
	rec.Epoch = k.Epoch
	reason := fmt.Sprintf("by %s for %s until %s", a.Lease.Holder, k.Holder, timetext.Format(k.MaxUntil.UTC()))
	line := f.newAuditLine("node "+a.Lease.Node, auditaction.ScopeKept, k, reason)
	a.Epoch = k.Epoch
	a.Holder = f.Summarize(k, Session{})
	return ch.merge(Change{Scope: &rec, Leases: []Lease{k}, Audit: []Audit{line}}), a
}

// buildKeep returns the keep that follows the ended lease l, or why there is none.
func (f Facts) buildKeep(p Policy, before, after Case, l Lease, r KeepRequest) (Lease, string) {
	was, found := before.findLease(Ref{Session: l.Session, Lease: l.ID, Epoch: l.Epoch})
	claimed := found && was.State != Granted
	switch {
	case l.IsShared():
		return Lease{}, "a shared lease cannot be kept"
	case l.Purpose != Work || l.Lineage == "" || l.Units() == 0:
		return Lease{}, "only a lease for work that has a lineage and takes units can be kept"
	case l.EndReason != Released || !claimed:
		return Lease{}, "the lease was not released cleanly: " + joinDetail(string(l.EndReason), l.EndDetail)
	case l.Unknown > 0 || !l.Accounted:
		return Lease{}, l.EndDetail
	case was.GivenBackBy() != "":
		return Lease{}, "it was given back by " + was.GivenBackBy() + " before this job had ended"
	case l.SupersededBy != "":
		return Lease{}, "the lease was superseded by " + HolderOf(l.SupersededBy).String()
	case !f.Serves(l.Scope):
		return Lease{}, "this site does not own the scope, or does not know yet whether it still does"
	case after.Scope.State != Open:
		return Lease{}, "the scope is " + string(after.Scope.State) + ": " + after.Scope.Reason
	}
	until := f.Stamp().Add(min(r.For, p.LongestKeep()))
	after.Reservations = filter(after.Reservations, func(other reservation.Reservation) bool { return other.Hard })
	room := f.Calendar(p, after).Room(l.Units(), "", f.Stamp())
	if room.Closed != nil {
		return Lease{}, "the scope is " + room.Closed.String()
	}
	if room.Because != nil && room.Until.Before(until) {
		until = room.Until
	}
	e, err := epoch.Next(after.Scope.Epoch, f.GenerationOf(l.Scope))
	if err != nil {
		return Lease{}, err.Error()
	}
	return Lease{
		ID:           r.LeaseID,
		Scope:        l.Scope,
		Slots:        l.Slots,
		Exclusive:    l.Exclusive,
		Holder:       Holder{Kind: HolderPipeline, ID: l.Lineage},
		Origin:       l.Origin,
		Epoch:        e,
		Purpose:      Work,
		State:        Live,
		AcquiredAt:   f.Now,
		ClaimBy:      f.Now,
		MaxUntil:     until,
		Lineage:      l.Lineage,
		Ordinal:      l.Ordinal,
		Supersedable: l.Supersedable,
	}, ""
}

// endKeepIfDue ends a keep that has expired. It also ends one on a closed scope: the next job would
// be refused there, and a reconciler or a reset hook would wait for the keep.
func (f Facts) endKeepIfDue(p Policy, c Case, k Lease) Change {
	switch {
	case c.Scope.State != Open:
		return f.endKeep(p, c, k, ScopeClosed, Authority, c.Scope.Reason)
	case f.isPastMaxUntil(k, Session{}):
		return f.endKeep(p, c, k, RanOut, Authority, "no job of the pipeline came until "+timetext.Format(k.MaxUntil.UTC()))
	}
	return Change{}
}

func (f Facts) endKeep(p Policy, c Case, k Lease, why EndReason, by, detail string) Change {
	return f.endLease(p, c, k, Session{}, why, endDetails{by: by, detail: detail, clean: true})
}

// GiveBackRequest is the report of a session that a pipeline will not go on.
type GiveBackRequest struct {
	Session, Nonce string
	Lineage        string
}

// GiveBack releases the keeps of a lineage and of its parts. It answers AlreadyEnded if there is none.
// A job of theirs that holds the scope keeps running. Its release makes no keep, because nobody would be
// left to give that keep back.
func GiveBack(f Facts, p Policy, c Case, r GiveBackRequest) (Change, Answer) {
	s := c.Sessions[r.Session]
	if refused := f.CheckSession(s, r.Session, r.Nonce); refused != nil {
		return Change{}, *refused
	}
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	a := Answer{Code: AlreadyEnded, Epoch: c.Scope.Epoch, Detail: "the scope is not kept for " + r.Lineage}
	steps := []Change{ch}
	for _, l := range c.Leases {
		if !PartOf(l.Lineage, r.Lineage) {
			continue
		}
		switch {
		case l.IsKeep():
			steps = append(steps, f.endKeep(p, c, l, GivenBack, "node "+s.Node, "the pipeline does not go on"))
			a.Code, a.Detail = Done, ""
		case l.State != Draining:
			l.setMark(markGivenBack, "node "+s.Node)
			steps = append(steps, Change{Leases: []Lease{l}})
		}
	}
	ch = mergeAll(steps)
	if other := f.CheckOwnedHere(c.Scope.Scope); other != nil { // that site may have the keep
		return ch, *other
	}
	return ch, a
}

// findKeepFor returns the keep that r continues or shares. Of several it is the one with the longest lineage.
func (c Case) findKeepFor(r AcquireRequest) (found Lease, ok bool) {
	if r.Lineage == "" || r.Purpose != Work || r.Beside {
		return found, false
	}
	for i := range c.Leases {
		l := &c.Leases[i]
		if l.KeptFor(r.Lineage) && len(l.Lineage) > len(found.Lineage) {
			found, ok = *l, true
		}
	}
	return found, ok
}

// withoutKeep returns the case as the request that continues or shares k sees it. A soft reservation that has
// begun meanwhile waits for the pipeline, as it waits for any earlier holder.
func (c Case) withoutKeep(p Policy, k Lease, r AcquireRequest) Case {
	c.Leases = filter(c.Leases, func(l Lease) bool { return l.ID != k.ID })
	if r.unitsNeeded(p) <= k.Units() {
		c.Reservations = filter(c.Reservations, func(other reservation.Reservation) bool {
			isSoft := other.Kind == reservation.Units && !other.Hard
			waitsForPipeline := isSoft && other.ID != r.Reservation && other.Lease == ""
			return !waitsForPipeline
		})
	}
	return c
}

// continueKeep is Grant for the request that continues k. The keep ends in the same change.
func (f Facts) continueKeep(p Policy, c Case, s Session, r AcquireRequest, k Lease) (Change, Answer) {
	ch, a := f.grantLease(p, c.withoutKeep(p, k, r), s, r, k.Slots)
	if a.Code != Acquired {
		return ch, a
	}
	if k.hasMark(markResetDue) { // the grant may end unclaimed
		a.Lease.setMark(markResetDue, "")
		ch = ch.merge(Change{Leases: []Lease{*a.Lease}})
	}
	ended := f.endKeep(p, c, k, Continued, "node "+s.Node, "by "+r.Holder.String())
	return ended.merge(ch), a
}

// preferKeptSlots returns as many slots as free has, with the kept ones first. A slot can stand for a
// thing, such as a test account, and the next job expects the same one.
func preferKeptSlots(p Policy, kept, free []int) []int {
	out := filter(kept, func(slot int) bool { return slot < p.Slots() })
	if len(out) == 0 {
		return free
	}
	others := filter(free, func(slot int) bool { return !slices.Contains(out, slot) })
	out = append(out, others...)
	out = out[:len(free)]
	slices.Sort(out)
	return out
}

// isHeldByLineage reports whether the scope is kept for r, or held by a job of its pipeline, which
// may still keep it. A shared job keeps nothing.
func (c Case) isHeldByLineage(r AcquireRequest) bool {
	return slices.ContainsFunc(c.Leases, func(l Lease) bool { return l.hasOrdinarySlot() && PartOf(r.Lineage, l.Lineage) })
}

// isUnchangedSince reports whether nobody was granted the scope after the epoch e. The keep that r
// continues has an epoch of its own, which does not count.
func (c Case) isUnchangedSince(e epoch.Epoch, r AcquireRequest) bool {
	if e == c.Scope.Epoch {
		return true
	}
	k, kept := c.findKeepFor(r)
	return kept && k.Epoch == c.Scope.Epoch && e+1 == k.Epoch
}

// KeepEnded describes for users how the keep k has ended.
func KeepEnded(k Lease) string {
	at := timetext.Format(k.EndedAt.UTC())
	switch k.EndReason {
	case RanOut, Expired: // Data 0.1: it ended a keep as expired
		return "ran out at " + timetext.Format(k.MaxUntil.UTC())
	case Continued:
		return fmt.Sprintf("was used at %s %s, which has not kept the scope again", at, k.EndDetail)
	case ForceReleased, ForcedUnreconciled:
		return fmt.Sprintf("was ended at %s by %s: %s", at, k.EndedBy, k.EndDetail)
	case GivenBack:
		return fmt.Sprintf("was given back at %s by %s", at, k.EndedBy)
	case Superseded:
		return fmt.Sprintf("was superseded at %s %s", at, k.EndDetail)
	case HistoryWasCut:
		return fmt.Sprintf("was lost at %s in a restore or failover of the authority's database", at)
	default:
		return fmt.Sprintf("ended at %s (%s)", at, joinDetail(string(k.EndReason), k.EndDetail))
	}
}
