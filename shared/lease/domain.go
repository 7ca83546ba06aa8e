package lease

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// The reasons for a refusal that exist only with several sites (DESIGN 5.10).
const (
	OtherSite Reason = "other-site" // Answer.Site owns the scope
	SiteWaits Reason = "site-waits" // with Busy: this site owns the scope, and may not grant it yet
	Handover  Reason = "handover"   // with Busy: holders finish, and then another site owns the scope
)

// The ends of a lease in a domain that the site does not serve.
const (
	Moved       EndReason = "moved"
	Unconfirmed EndReason = "site-unconfirmed"
)

// replicaIsOut describes Facts.Out for users.
const replicaIsOut = "this replica does not know yet whether its site was down"

// siteRetryAfter is how soon a request that waits for its domain is checked again.
const siteRetryAfter = 2 * time.Second

// domainOf returns the domain of a scope, or nil without sites.
func (f Facts) domainOf(s scope.Scope) *domain.Row {
	if f.Domains == nil {
		return nil
	}
	return f.Domains.Of(s.String())
}

// GenerationOf returns the high part of the next epoch of a scope. With sites, each domain has its own (S2).
func (f Facts) GenerationOf(s scope.Scope) epoch.Generation {
	if d := f.domainOf(s); d != nil {
		return d.Generation
	}
	return f.Generation
}

// Serves reports whether this site owns the scope, and knows that it does.
func (f Facts) Serves(s scope.Scope) bool {
	d := f.domainOf(s)
	return !f.Out && (d == nil || d.Serves(f.Domains.Site))
}

// CheckOwnedHere returns a refusal if another site owns the scope, and otherwise nil. Only the owning
// site may grant it (S1).
func (f Facts) CheckOwnedHere(s scope.Scope) *Answer {
	if f.Domains == nil {
		return nil
	}
	return f.checkOwnedByThisSite(s.String())
}

// checkOwnedByThisSite is CheckOwnedHere for a scope, or for the most exact domain that covers a pattern.
func (f Facts) checkOwnedByThisSite(text string) *Answer {
	d := f.Domains.Of(text)
	if d == nil || d.Site == f.Domains.Site {
		return nil
	}
	return &Answer{Code: Rejected, Reason: OtherSite, Site: d.Site, Detail: f.Domains.Elsewhere(text, *d)}
}

// CheckSiteMayGrant returns nil if this site may now grant something new on a scope or pattern. It
// returns a refusal if another site owns the domain, if this site has to wait before it serves the
// domain, or during a handover. Set finishing for a step of work that has begun, which a handover
// waits for.
func (f Facts) CheckSiteMayGrant(text string, finishing bool) *Answer {
	wait := func(why Reason, detail string) *Answer {
		return &Answer{Code: Busy, Reason: why, Detail: detail, RetryAfter: siteRetryAfter}
	}
	d := f.Domains.Of(text)
	switch {
	case f.Out:
		return wait(SiteWaits, replicaIsOut)
	case d == nil:
		return nil
	case d.Site != f.Domains.Site:
		return f.checkOwnedByThisSite(text)
	case f.Domains.Waits(*d) != "":
		return wait(SiteWaits, f.Domains.Waits(*d))
	case d.Handover.Sealed || (d.Draining() && !finishing):
		return handoverBusyAnswer(*d)
	}
	return nil
}

func handoverBusyAnswer(d domain.Row) *Answer {
	detail := fmt.Sprintf("%s is being handed over to site %s", d.Pattern, d.Handover.To)
	return &Answer{Code: Busy, Reason: Handover, Detail: detail, RetryAfter: siteRetryAfter}
}

// checkDomainAllowsGrant returns the refusal of a grant by the domain of its scope, or nil.
func (f Facts) checkDomainAllowsGrant(c Case, r AcquireRequest, continuesKeep bool) *Answer {
	if f.Domains == nil && !f.Out {
		return nil
	}
	finishesWork := continuesKeep || r.Finishing || r.Purpose != Work
	a := f.CheckSiteMayGrant(c.Scope.Scope.String(), finishesWork)
	if a == nil {
		a = f.checkStandbyKnowsTTL(c.Scope.Scope, c.Sessions[r.Session])
	}
	if a != nil {
		a.Epoch = c.Scope.Epoch
	}
	return a
}

// checkStandbyKnowsTTL refuses a holder that could still act when the standby grants after a takeover (S8).
func (f Facts) checkStandbyKnowsTTL(sc scope.Scope, s Session) *Answer {
	d := f.domainOf(sc)
	standby, ok := f.Domains.Peer(d.Standby)
	silence := s.TTL + f.sessionLockDelay(s)
	if ok && silence > standby.Told {
		detail := fmt.Sprintf("the ttl and lock delay of the session are %s, and the standby %s knows of %s so far",
			silence, d.Standby, standby.Told)
		return &Answer{Code: Busy, Reason: SiteWaits, RetryAfter: siteRetryAfter, Detail: detail}
	}
	return nil
}

// EffectiveRecord returns the record by which the rules decide. It differs from r only after a
// takeover: a scope is then blocked until somebody has checked it, although its row is open (S10).
func (f Facts) EffectiveRecord(p Policy, r Record) Record {
	d := f.domainOf(r.Scope)
	if d == nil || d.Site != f.Domains.Site {
		return r
	}
	isUnchecked := r.Epoch.Generation() < d.Unseen // not granted since the takeover
	if r.State != Open || p.OnUncleanEnd == FreeAfter || !isUnchecked {
		return r
	}
	r.State = Blocked
	r.Reason = fmt.Sprintf("%s was taken over, and this site does not know what the other one left: "+
		"holders, effects, and its last freezes and ordinals", d.Pattern)
	return r
}

// withNextEpoch returns the record with the epoch of the next owner. A scope that a takeover has closed stays
// closed by its row from then on.
func (f Facts) withNextEpoch(p Policy, r Record) (Record, error) {
	e, err := epoch.Next(r.Epoch, f.GenerationOf(r.Scope))
	r = f.EffectiveRecord(p, r)
	r.Epoch = e
	return r, err
}

// mayBeUncheckedSinceTakeover reports whether a scope has got a new epoch since a takeover, and may still
// be unchecked. EffectiveRecord no longer closes such a scope. Only its stored state does, so it must not
// open by itself (S10). If l is a lease for work from after the takeover, somebody has checked the scope.
func (f Facts) mayBeUncheckedSinceTakeover(p Policy, r Record, l Lease) bool {
	d := f.domainOf(r.Scope)
	if d == nil || d.Unseen == 0 || p.OnUncleanEnd == FreeAfter {
		return false
	}
	if r.Epoch.Generation() < d.Unseen { // EffectiveRecord still closes it
		return false
	}
	return l.Purpose != Work || l.Epoch.Generation() < d.Unseen
}

// evictIfDomainNotServed ends a lease early if its site may not renew it (S3).
func (f Facts) evictIfDomainNotServed(p Policy, c Case, l Lease) (Change, bool) {
	d := f.domainOf(l.Scope)
	switch {
	case d == nil || d.Exit != domain.ExitDue || l.State == Draining:
		return Change{}, false
	case d.Site != f.Domains.Site:
		return f.endOrDrainLease(p, c, l, Moved, "to site "+d.Site), true
	}
	return f.endOrDrainLease(p, c, l, Unconfirmed, f.Domains.Waits(*d)), true
}

// Vacate opens a blocked scope of another site. That site has closed it too, and decides about it. After a
// data loss the domain may be this site's after all, so the scope stays closed while that would matter.
func Vacate(f Facts, p Policy, c Case) (Change, Answer) {
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	if c.Scope.Forgotten && (f.DataLoss.Awaits(c.Scope.Scope.Tenant()) || f.isAheadOfDomain(c.Scope)) {
		return ch, Answer{Code: Done, Epoch: c.Scope.Epoch}
	}
	other := f.CheckOwnedHere(c.Scope.Scope)
	if other != nil && c.Scope.State == Blocked && len(c.Leases) == 0 {
		ch = ch.merge(f.openScope(c, Authority, auditaction.ScopeMoved, other.Detail))
	}
	return ch, Answer{Code: Done, Epoch: c.Scope.Epoch}
}

// isAheadOfDomain reports whether this site has granted the scope in a generation that its domain has not
// reached. The site has then lost the record that it owned the domain, and it may still be the owner.
func (f Facts) isAheadOfDomain(r Record) bool {
	return r.Epoch.Generation() > f.GenerationOf(r.Scope)
}

// BarredForLong is CheckSiteMayGrant for what would delay a handover for long: a reservation, or an
// idempotency key. It refuses as soon as an operator has requested the handover.
func (f Facts) BarredForLong(text string) *Answer {
	a := f.CheckSiteMayGrant(text, false)
	d := f.Domains.Of(text)
	isHandoverRequested := d != nil && d.Handover.To != ""
	if a == nil && isHandoverRequested {
		return handoverBusyAnswer(*d)
	}
	return a
}

// CheckPatternOwnedHere returns a refusal if other sites own all scopes of a pattern, and otherwise nil.
// If they own only some of the scopes, part names those domains. The pattern may be a single scope.
func (f Facts) CheckPatternOwnedHere(pattern string) (refused *Answer, part string) {
	if _, err := scope.ParsePattern(pattern); err != nil {
		return nil, "" // it matches nothing
	}
	touched := f.Domains.Touched(pattern)
	var others []string
	for _, d := range touched {
		if d.Site != f.Domains.Site {
			others = append(others, f.Domains.Elsewhere(string(d.Pattern), d))
		}
	}
	switch {
	case len(others) == 0 || len(others) < len(touched):
		return nil, strings.Join(others, ", ")
	case len(others) == 1:
		others[0] = f.Domains.Elsewhere(pattern, touched[0])
	}
	refused = &Answer{Code: Rejected, Reason: OtherSite, Detail: strings.Join(others, ", ")}
	site := touched[0].Site
	hasSeveralSites := slices.ContainsFunc(touched, func(d domain.Row) bool { return d.Site != site })
	if !hasSeveralSites {
		refused.Site = site
	}
	return refused, ""
}

// checkReservationDomains returns the refusal of a reservation by its domains, or a note for the
// operator. Freezes and drains move with a domain, so they are possible for as long as the site
// owns it.
func (f Facts) checkReservationDomains(r reservation.Reservation) (refused *Answer, note string) {
	if r.Kind == reservation.Units {
		return f.BarredForLong(r.On), ""
	}
	refused, part := f.CheckPatternOwnedHere(r.On)
	if part != "" {
		note = "it does not hold at other sites, so freeze there too: " + part
	}
	if doubt := f.describeOwnershipDoubt(r.On); doubt != "" {
		note = joinDetail(note, "it may not hold at other sites, so freeze there too: "+doubt)
	}
	return refused, note
}

// describeOwnershipDoubt says why another site may have taken over a part of a pattern, or returns "".
func (f Facts) describeOwnershipDoubt(pattern string) string {
	if f.Out {
		return replicaIsOut
	}
	for _, d := range f.Domains.Touched(pattern) {
		if d.Site == f.Domains.Site && !d.Serves(d.Site) {
			return f.Domains.Waits(d)
		}
	}
	return ""
}

// liftedLocallyNote warns an operator who lifts a freeze or drain that another site may have too.
func (f Facts) liftedLocallyNote(r reservation.Reservation) string {
	if r.Kind == reservation.Units {
		return ""
	}
	refused, part := f.CheckPatternOwnedHere(r.On)
	if refused != nil {
		part = refused.Detail
	}
	if part != "" {
		return "it is lifted at this site only: " + part
	}
	if doubt := f.describeOwnershipDoubt(r.On); doubt != "" {
		return "it may be lifted at this site only: " + doubt
	}
	return ""
}

// HandoverState is a part of what a domain takes along: everything about one scope, or new freezes
// and the end of at most one.
type HandoverState struct {
	Domain domain.Pattern
	Nonce  string // of the request that the other site has responded to
	From   string // the name of the other site

	OrdinalState *OrdinalState // merged into the scope's own state. Data 0.3: its stored copies have only Ordinal
	Ordinal      *uint64       // nil: it stays
	RaiseOnly    bool          // a higher ordinal stays
	Add, End     []reservation.Reservation
}

// Unpack stores a part of the handover state, before the site stores that it serves the domain. It is
// refused unless the request with that nonce is still open, so a slow replica cannot undo what has
// happened since the handover. A retry changes nothing.
func Unpack(f Facts, c Case, p HandoverState) (Change, Answer) {
	d := f.Domains.Of(string(p.Domain))
	matchesRequest := d != nil && d.Pattern == p.Domain && d.Nonce == p.Nonce
	if !matchesRequest || d.Serves(f.Domains.Site) {
		return Change{}, newRejection(InvalidRequest, fmt.Sprintf("the question about %s is not open", p.Domain))
	}
	var ch Change
	why := fmt.Sprintf("%s came from site %s", p.Domain, p.From)
	if p.RaiseOnly {
		why = "copied from site " + p.From
	}
	for _, seen := range p.End {
		r, err := c.currentReservation(seen)
		if err != nil || !r.ExpiresAt.Equal(seen.ExpiresAt) {
			return Change{}, newRejection(ReservationConflict, fmt.Sprintf("reservation %s has just changed", seen.ID))
		}
		r, err = r.Release(Authority, why+" without it", f.Stamp())
		if err == nil {
			ch, _ = f.recordReservation(ch, c, r, Authority, auditaction.ReservationReleased(r.Kind), r.EndDetail)
		} else {
			// It has expired. Until that is stored, a step of the clock would put it in force again.
			ch.Reservations = append(ch.Reservations, r)
		}
	}
	for _, r := range p.Add {
		if _, err := c.currentReservation(r); err == nil {
			continue // it is stored already
		}
		ch, _ = f.recordReservation(ch, c, f.ToStore(r), Authority, auditaction.ReservationMade(r.Kind), why+": "+r.String())
	}
	return ch.merge(f.importOrdinal(c, p, why)), Answer{Code: Done, Epoch: c.Scope.Epoch}
}

func (f Facts) importOrdinal(c Case, p HandoverState, why string) Change {
	before := c.Scope.OrdinalState()
	after := p.applyToOrdinal(c)
	if after == before {
		return Change{}
	}
	rec := c.Scope.WithOrdinalState(after)
	ch := Change{Scope: &rec}
	if after.Ordinal != before.Ordinal {
		reason := fmt.Sprintf("from %d to %d: %s", before.Ordinal, after.Ordinal, why)
		ch.Audit = []Audit{f.newAuditLine(Authority, auditaction.OrdinalMoved, Lease{Scope: rec.Scope, Epoch: rec.Epoch}, reason)}
	}
	return ch
}

// applyToOrdinal returns the ordinal of the scope after the import.
func (p HandoverState) applyToOrdinal(c Case) OrdinalState {
	own := c.Scope.OrdinalState()
	switch {
	case p.OrdinalState != nil:
		return own.Merge(*p.OrdinalState)
	case p.Ordinal == nil:
		return own
	case *p.Ordinal > own.Ordinal:
		return own.withSuccess(*p.Ordinal, c.Scope.Epoch)
	case *p.Ordinal < own.Ordinal && !p.RaiseOnly: // Data 0.3: the other site has lowered it, after all grants of this site
		return c.loweredState(*p.Ordinal, max(c.Scope.Epoch, own.Epoch, own.Lowering.Epoch))
	}
	return own
}
