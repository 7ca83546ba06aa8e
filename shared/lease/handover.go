package lease

import (
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// BarredForLong is Barred for what would delay a handover for long: a reservation, or an
// idempotency key. It refuses as soon as an operator has requested the handover.
func (f Facts) BarredForLong(text string) *Answer {
	a := f.Barred(text, false)
	d := f.Domains.Of(text)
	isHandoverRequested := d != nil && d.Handover.To != ""
	if a == nil && isHandoverRequested {
		return handoverBusyAnswer(*d)
	}
	return a
}

// Foreign returns the refusal for a scope or pattern all of whose scopes belong to other sites, or nil.
// If only some of them do, part names their domains.
func (f Facts) Foreign(pattern string) (refused *Answer, part string) {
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
	refused, part := f.Foreign(r.On)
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
	refused, part := f.Foreign(r.On)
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

// Parcel is a part of the handover state of a domain: everything about one scope, or new freezes
// and the end of at most one.
type Parcel struct {
	Domain domain.Pattern
	Nonce  string // of the request that the other site has responded to
	From   string // the name of the other site

	OrdinalState *OrdinalState // merged into the scope's own state. An older release sends only Ordinal
	Ordinal      *uint64       // nil: it stays
	RaiseOnly    bool          // a higher ordinal stays
	Add, End     []reservation.Reservation
}

// Unpack stores a part of the handover state, before the site stores that it serves the domain. It is
// refused unless the request with that nonce is still open, so a slow replica cannot undo what has
// happened since the handover. A retry changes nothing.
func Unpack(f Facts, c Case, p Parcel) (Change, Answer) {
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
			ch, _ = f.recordReservation(ch, c, r, Authority, string(r.Kind)+"-released", r.EndDetail)
		} else {
			// It has expired. Until that is stored, a step of the clock would put it in force again.
			ch.Promises = append(ch.Promises, r)
		}
	}
	for _, r := range p.Add {
		if _, err := c.currentReservation(r); err == nil {
			continue // it is stored already
		}
		stored := r.At(f.Stamp())
		if !stored.State.Alive() && f.Calendar(Policy{}, c).Paused { // the clock may be ahead
			stored = r
		}
		ch, _ = f.recordReservation(ch, c, stored, Authority, string(r.Kind)+"-made", why+": "+r.String())
	}
	return ch.merge(f.importOrdinal(c, p, why)), Answer{Code: Done, Epoch: c.Scope.Epoch}
}

func (f Facts) importOrdinal(c Case, p Parcel, why string) Change {
	before := c.Scope.OrdinalState()
	after := p.applyToOrdinal(c)
	if after == before {
		return Change{}
	}
	rec := c.Scope.WithOrdinalState(after)
	ch := Change{Scope: &rec}
	if after.Ordinal != before.Ordinal {
		reason := fmt.Sprintf("from %d to %d: %s", before.Ordinal, after.Ordinal, why)
		ch.Audit = []Audit{f.newAuditLine(Authority, ActionOrdinalMoved, Lease{Scope: rec.Scope, Epoch: rec.Epoch}, reason)}
	}
	return ch
}

// applyToOrdinal returns the ordinal of the scope after the import.
func (p Parcel) applyToOrdinal(c Case) OrdinalState {
	own := c.Scope.OrdinalState()
	switch {
	case p.OrdinalState != nil:
		return own.Merge(*p.OrdinalState)
	case p.Ordinal == nil:
		return own
	case *p.Ordinal > own.Ordinal:
		return own.withSuccess(*p.Ordinal, c.Scope.Epoch)
	case *p.Ordinal < own.Ordinal && !p.RaiseOnly: // an older release has lowered it, after all grants of this site
		return c.loweredState(*p.Ordinal, max(c.Scope.Epoch, own.Epoch, own.Lowering.Epoch))
	}
	return own
}
