package sites

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// Overview is what an operator sees of sites and domains.
type Overview struct {
	Now     time.Time
	Site    string // the configured name; empty: this authority is no site
	Code    string
	Starts  uint64
	Waits   string // why this replica serves no node; empty: it does
	Sites   []Site // the others
	Domains []Domain
}

// Site is another site.
type Site struct {
	Name, Address, Code string
	HeardAt             time.Time // zero: never
	Silent              bool      // it should have been heard since
	Partner             bool      // it shares a domain with this site
	Failure             string    // why this replica's last request to the site failed; only for admins of all tenants
}

// Condition is the state of a domain in one word.
type Condition string

// The conditions. A domain has the first one that applies.
const (
	Elsewhere   Condition = "elsewhere"   // another site owns it
	Unfetched   Condition = "unfetched"   // it was handed over, and the new owner does not grant yet
	Arriving    Condition = "arriving"    // it was handed to this site, which asks for it
	Unconfirmed Condition = "unconfirmed" // the owner waits for an answer
	Pausing     Condition = "pausing"     // after a takeover
	HandingOver Condition = "handing-over"
	LettingGo   Condition = "letting-go"
	Unseen      Condition = "unseen" // nobody has opened it since its takeover
	Serving     Condition = "ok"
)

// Conditions lists all.
func Conditions() []Condition {
	return []Condition{Elsewhere, Unfetched, Arriving, Unconfirmed, Pausing, HandingOver, LettingGo, Unseen, Serving}
}

// Domain is a row with its condition.
type Domain struct {
	domain.Row
	Condition Condition
	State     string // for display
	Address   string // of its owner, if that is another site
	Left      *Left  // during a handover, in the response about one domain
	// CopiedUntil is the time of this site up to which it has the freezes, drains, ordinals and keys of
	// the other one: as the standby, or after a takeover. Zero: it has copied none.
	CopiedUntil time.Time
	// Unchanged is set in the response to a decision that has changed nothing. It says who has decided before.
	Unchanged string
}

// Away reports whether another site owns the domain.
func (d Domain) Away() bool {
	return d.Condition == Elsewhere || d.Condition == Unfetched || d.Condition == Arriving
}

// Overview lists the sites, and the domains in which the user may read any scope. Other tenants' domains
// stay hidden (I10).
func (s *Service) Overview(ctx context.Context, p access.Operator) (Overview, error) {
	if err := p.May(access.Read); err != nil {
		return Overview{}, err
	}
	r, err := s.cache.Read(ctx)
	if err != nil {
		return Overview{}, err
	}
	out := Overview{Now: r.Now, Site: s.cfg.Name, Code: Code(s.cfg.Credentials), Starts: r.State.Starts}
	admin := p.MayOn(access.Admin, access.AllTenants) == nil
	out.Waits = s.notServingReason(p)
	for _, peer := range r.State.Peers {
		out.Sites = append(out.Sites, s.describeSite(r, peer, admin))
	}
	for _, row := range r.State.Rows {
		if maySeeDomain(p, row.Pattern) {
			out.Domains = append(out.Domains, s.describeDomain(r, row))
		}
	}
	err = s.addCopyTimes(ctx, r.State.Site, out.Domains)
	return out, err
}

// addCopyTimes sets CopiedUntil where this site is the standby, or has taken the domain over.
func (s *Service) addCopyTimes(ctx context.Context, site string, domains []Domain) error {
	hasCopy := func(d Domain) bool {
		wasTakenOverHere := d.Site == site && d.Last.Action == domain.TakenOver
		return d.Standby == site || wasTakenOverHere
	}
	if !slices.ContainsFunc(domains, hasCopy) {
		return nil
	}
	all, err := s.readCopies(ctx)
	for i, d := range domains {
		c := all.of(d.Pattern)
		isCopyRelevant := d.Site == site || c.From == d.Site
		if hasCopy(d) && isCopyRelevant {
			domains[i].CopiedUntil = c.Until
		}
	}
	return err
}

// missedQuestions is how many questions in a row a site may miss before it counts as silent.
const missedQuestions = 3

func (s *Service) describeSite(r domaincache.Records, peer domain.Peer, admin bool) Site {
	out := Site{Name: peer.Name, Address: peer.Address, Code: Code(peer.Credentials), HeardAt: r.Heard[peer.Name]}
	out.Silent = out.HeardAt.IsZero() || r.Now.Sub(out.HeardAt) > missedQuestions*maxPollInterval
	out.Partner = r.State.SharedWith(peer.Name) > 0
	if admin {
		out.Failure = s.polls.forSite(peer.Name).failure
	}
	return out
}

// Domain returns the domain that covers a scope or pattern.
func (s *Service) Domain(ctx context.Context, p access.Operator, text string) (Domain, error) {
	pattern, err := parsePattern(text)
	if err != nil {
		return Domain{}, err
	}
	if err := p.MayOn(access.Read, string(pattern)); err != nil {
		return Domain{}, err
	}
	return s.loadCoveringDomain(ctx, p, pattern)
}

func (s *Service) loadCoveringDomain(ctx context.Context, p access.Operator, pattern domain.Pattern) (Domain, error) {
	r, err := s.cache.Read(ctx)
	if err != nil {
		return Domain{}, err
	}
	if !r.State.InUse() {
		return Domain{}, domain.Refuse(domain.NoSites, "this authority has no other site, and owns every scope")
	}
	one := []Domain{s.describeDomain(r, r.State.Covering(pattern))}
	if err := s.addCopyTimes(ctx, r.State.Site, one); err != nil {
		return Domain{}, err
	}
	out := one[0]
	if out.Handover.To != "" && p.MayOn(access.Read, string(out.Pattern)) == nil {
		left, err := s.findHandoverBlockers(ctx, r.State.Index(), out.Pattern)
		if err != nil {
			return Domain{}, err
		}
		out.Left = &left
	}
	return out, nil
}

func (s *Service) describeDomain(r domaincache.Records, row domain.Row) Domain {
	owner, _ := r.State.Peer(row.Site)
	d := Domain{Row: row, Address: owner.Address}
	if row.Site == r.State.Site {
		d.Condition, d.State = ownDomainCondition(r, row)
		d.State += describeHandoverTimeout(row, r.Now)
	} else {
		d.Condition, d.State = remoteDomainCondition(row)
	}
	lastPoll := s.polls.forSite(row.Partner(r.State.Site))
	if why := lastPoll.waits[row.Pattern]; why != "" {
		d.State += "; " + why
	}
	return d
}

// timeoutShownFor is how long the state of a domain says that its handover has timed out.
const timeoutShownFor = 24 * time.Hour

func describeHandoverTimeout(r domain.Row, now time.Time) string {
	last := r.TimedOut
	switch {
	case r.Handover.Timeout > 0:
		return "; the handover times out at " + timetext.Format(r.Handover.Deadline().UTC())
	case last.To != "" && now.Sub(last.Deadline()) < timeoutShownFor:
		at := timetext.Format(last.Deadline().UTC())
		return fmt.Sprintf("; the handover to %s timed out after %s, at %s", last.To, last.Timeout, at)
	}
	return ""
}

func remoteDomainCondition(r domain.Row) (Condition, string) {
	switch {
	case r.Unfetched:
		return Unfetched, r.Site + " has not fetched it yet"
	case r.Offered:
		return Arriving, "handed to this site, which asks " + r.Site + " for it"
	case r.Last.Action == domain.TakenOver:
		by := strings.TrimPrefix(r.Last.By, access.OperatorPrefix)
		return Elsewhere, fmt.Sprintf("taken over %s by %s", timetext.Format(r.Last.At.UTC()), by)
	}
	return Elsewhere, "ok"
}

func ownDomainCondition(records domaincache.Records, r domain.Row) (Condition, string) {
	waits := records.State.Waits(r)
	switch {
	case !r.Serves(r.Site), records.State.Unheard != "" && r.Pause.For == 0:
		return Unconfirmed, waits
	case waits != "":
		return Pausing, waits
	case r.Draining():
		return HandingOver, "holders finish, then " + r.Handover.To + " gets it"
	case r.Handover.To != "":
		return HandingOver, r.Handover.To + " becomes the standby first, and then gets it"
	case r.LetGo:
		return LettingGo, r.Standby + " stays the standby until it has responded"
	case r.Unseen != 0:
		return Unseen, "taken over; scopes stay closed until an operator has checked them"
	case r.UnseenKeys:
		return Unseen, "taken over; idempotency keys are refused until an operator has checked them"
	case r.Standby == "":
		return Serving, "ok"
	case records.Heard[r.Standby].IsZero():
		return Serving, "ok, " + r.Standby + " has not responded yet"
	}
	ago := max(records.Now.Sub(records.Heard[r.Standby]), 0).Round(time.Second)
	return Serving, fmt.Sprintf("ok, %s responded %s ago", r.Standby, ago)
}

// Around is Overview with only the domain that covers a scope or pattern, and those inside it. An
// empty text selects all.
func (s *Service) Around(ctx context.Context, p access.Operator, text string) (Overview, error) {
	all, err := s.Overview(ctx, p)
	text = strings.TrimSpace(text)
	selectsAll := text == "" || text == string(domain.Rest)
	if err != nil || selectsAll {
		return all, err
	}
	pattern, err := parsePattern(text)
	if err != nil {
		return Overview{}, err
	}
	if !p.MayOnPart(access.Read, string(pattern)) { // the list would name an owner that may be wrong
		return Overview{}, p.MayOn(access.Read, string(pattern))
	}
	var shown domain.State
	for _, d := range all.Domains {
		shown.Rows = append(shown.Rows, d.Row)
	}
	covering := shown.Covering(pattern).Pattern
	all.Domains = slices.DeleteFunc(all.Domains, func(d Domain) bool {
		return d.Pattern != covering && !pattern.Contains(d.Pattern)
	})
	return all, nil
}

// Notice is what every page says about the site.
type Notice struct {
	Site   string   // the configured name; empty: this authority is no site
	Serial uint64   // changes with the domains
	Waits  string   // why this replica serves no node; empty: it does
	Closed []Domain // of this site: they wait for an answer, for a pause or for an operator
}

// Notice uses what the replica has read last, without I/O. It is empty for a user who may not read.
func (s *Service) Notice(p access.Operator) Notice {
	if p.May(access.Read) != nil {
		return Notice{}
	}
	r := s.cache.Last()
	out := Notice{Site: s.cfg.Name, Serial: r.State.Serial, Waits: s.notServingReason(p)}
	for _, row := range r.State.Rows {
		waitsForAnswer := !row.Serves(row.Site)
		waitsForOperator := row.Unseen != 0 || row.UnseenKeys
		closed := waitsForAnswer || row.Pause.For > 0 || waitsForOperator
		if row.Site == r.State.Site && closed && maySeeDomain(p, row.Pattern) {
			out.Closed = append(out.Closed, s.describeDomain(r, row))
		}
	}
	return out
}

// Covering returns the domain of a scope as the replica has read it last, without I/O. It is nil
// without other sites, and for a user who may not read the scope.
func (s *Service) Covering(p access.Operator, sc scope.Scope) *Domain {
	r := s.cache.Last()
	if !r.State.InUse() || !p.Reads(sc) {
		return nil
	}
	return new(s.describeDomain(r, r.State.Covering(domain.Pattern(sc.String()))))
}

// maySeeDomain reports whether a user with read access may see a domain. Other tenants' domains stay hidden (I10).
func maySeeDomain(p access.Operator, d domain.Pattern) bool {
	return d == domain.Rest || p.MayOnPart(access.Read, string(d))
}

// notServingReason says why this replica serves no node, or nothing. The exact reason names a domain, which
// can belong to another tenant.
func (s *Service) notServingReason(p access.Operator) string {
	err := s.replica.Engine.CheckRenewalsAllowed()
	switch {
	case err == nil:
		return ""
	case p.MayOn(access.Read, access.AllTenants) != nil:
		return domaincache.ErrWaits.Error()
	}
	return err.Error()
}
