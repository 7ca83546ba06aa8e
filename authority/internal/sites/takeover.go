package sites

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// TakeOver is an operator's statement that no replica of another site has reached its database
// since a time.
type TakeOver struct {
	Pattern   string // all domains inside it that can be taken
	From      string // the site that is down; may be empty if there is only one
	DownSince time.Time
	Destroyed bool // see domain.TakeOver
	Reason    string
	DryRun    bool // check everything, and store nothing
}

// Taken is the response to a TakeOver. Without domains, this site serves all that it could take.
type Taken struct {
	From    []string      // the sites that are said to be down
	Pause   time.Duration // until their holders have stopped
	Domains []Domain
	Closed  []lease.Record // the scopes that stay closed when the domains are opened, by name

	Unchanged string // without Domains: says so, and who has taken over before
}

// TakeOver makes this site the owner of domains whose other site is down. Two sites must never grant the same
// scope, so it is refused while that site responds, and for Config.DownFor after its last response (S8).
func (s *Service) TakeOver(ctx context.Context, p access.Operator, t TakeOver) (Taken, error) {
	pattern, err := parseAdminPattern(p, t.Pattern)
	err = cmp.Or(err, checkReason("reason", &t.Reason))
	if err != nil {
		return Taken{}, err
	}
	r, err := s.readTrustedRecords(ctx)
	if err != nil {
		return Taken{}, err
	}
	rows, err := r.State.Takeable(pattern, t.From, t.Destroyed)
	if err != nil {
		return Taken{}, err
	}
	if len(rows) == 0 {
		unchanged, err := s.describeUnchanged(ctx, r.State, pattern, repeatedTakeover)
		return Taken{Unchanged: unchanged}, err
	}
	out := Taken{From: otherSitesOf(r.State.Site, rows)}
	if err := s.checkSitesAreDown(ctx, r, out.From, t); err != nil {
		return Taken{}, err
	}
	if !t.Destroyed {
		if err := s.checkOwnersHaveJoined(ctx, r.State, rows); err != nil {
			return Taken{}, err
		}
	}
	var copied takeoverImport
	take := func(state domain.State, f domain.Facts) (domain.Change, error) {
		request := domain.TakeOver{Rows: rows, DownSince: t.DownSince.UTC(), Destroyed: t.Destroyed, By: p.Principal(), Why: t.Reason}
		ch, err := state.TakeOver(f, request)
		if err == nil {
			copied, err = s.importForTakeover(ctx, state, ch, f.Now, t.DryRun)
		}
		return ch, err
	}
	if t.DryRun {
		var ch domain.Change
		ch, err = take(r.State, s.buildFacts(r))
		r.State = ch.State
	} else {
		r.State, err = s.changeState(ctx, take)
	}
	if err != nil {
		return Taken{}, err
	}
	out.Closed = sortClosedScopes(copied.closed)
	for _, was := range rows {
		row, _ := r.State.Row(was.Pattern)
		d := s.describeDomain(r, row)
		d.CopiedUntil = copied.until[row.Pattern]
		out.Domains = append(out.Domains, d)
		out.Pause = max(out.Pause, row.Pause.For)
	}
	return out, nil
}

func otherSitesOf(site string, rows []domain.Row) []string {
	var names []string
	for _, r := range rows {
		names = append(names, r.Partner(site))
		names = append(names, r.Missed(site)...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// checkSitesAreDown verifies the operator's statement as far as this site can.
func (s *Service) checkSitesAreDown(ctx context.Context, r domaincache.Records, names []string, t TakeOver) error {
	if t.DownSince.IsZero() {
		return &input.Error{Field: "down_since", Problem: "must say since when no replica of the other site has reached its database"}
	}
	for _, name := range names {
		peer, _ := r.State.Peer(name)
		card, err := s.cfg.Link.Hello(ctx, peer.Address)
		responds := err == nil && card.Name == name
		isRebuilt := t.Destroyed && card.Founder != r.State.Founder // a new authority has taken its name
		if responds && !isRebuilt {
			return domain.Refuse(domain.StillUp, "site %s is up; use `forgeyard handover` there, or stop it first", name)
		}
		heardAt, wasHeard := r.Heard[name]
		ago := r.Now.Sub(heardAt)
		if wasHeard && ago.Abs() < s.cfg.DownFor {
			return domain.Refuse(domain.StillUp, "site %s responded %s ago, and must have been down for %s",
				name, timetext.Short(ago.Round(time.Second)), timetext.Short(s.cfg.DownFor))
		}
	}
	if r.Now.Sub(t.DownSince) < s.cfg.DownFor {
		return domain.Refuse(domain.StillUp, "down since %s: the other site must have been down for %s, and it is %s",
			timetext.Format(t.DownSince.UTC()), timetext.Short(s.cfg.DownFor), timetext.Format(r.Now.UTC()))
	}
	return nil
}

// checkOwnersHaveJoined fails for a domain that was handed to a site that may not have joined. Such a site
// knows of no other one. When it is back it asks nobody, and grants beside the new owner.
func (s *Service) checkOwnersHaveJoined(ctx context.Context, state domain.State, rows []domain.Row) error {
	for _, row := range rows {
		owner, isOtherSite := state.Peer(row.Site)
		hasSentHistory := len(owner.Heard) > 0
		if !isOtherSite || !row.Unfetched || hasSentHistory {
			continue
		}
		all, err := s.readCopies(ctx)
		if err != nil {
			return err
		}
		sendsHistories := all.Peers[owner.Name] // they came in the same release as copies
		if sendsHistories {
			return domain.Refuse(domain.NotNow,
				"%s may not have joined yet, and would then grant in %s again when it is back; "+
					"start it and run `forgeyard sites join` there, or add --destroyed if it will never grant there again",
				owner.Name, row.Pattern)
		}
	}
	return nil
}

// Opening is the request of an operator who has inspected domains after their takeover.
type Opening struct {
	Pattern      string
	Scopes, Keys bool // what opens
	Seen         string
}

// Opened is the response to an Opening.
type Opened struct {
	Domains   []Domain // those inside the pattern
	Unchanged string   // as Domain.Unchanged
}

// Open opens all at once what a takeover has closed because the other site may have left it unfinished (S10).
func (s *Service) Open(ctx context.Context, p access.Operator, o Opening) (Opened, error) {
	pattern, err := parseAdminPattern(p, o.Pattern)
	err = cmp.Or(err, checkReason("seen", &o.Seen))
	if err != nil {
		return Opened{}, err
	}
	_, unchanged, err := s.decideAsOperator(ctx, pattern, repeatedOpening, func(state domain.State, f domain.Facts) (domain.Change, error) {
		return state.Open(f, domain.Opening{Pattern: pattern, Scopes: o.Scopes, Keys: o.Keys, By: p.Principal(), Seen: o.Seen})
	})
	if err != nil {
		return Opened{}, err
	}
	all, err := s.Overview(ctx, p)
	inside := slices.DeleteFunc(all.Domains, func(d Domain) bool { return !pattern.Contains(d.Pattern) })
	return Opened{Domains: inside, Unchanged: unchanged}, err
}

// Limits of an Overlap.
const (
	MaxOverlapLeases  = 200
	MaxOverlapEffects = 50 // of one lease
)

// Overlap is what this site had granted when another one had taken a domain over, or was about to.
type Overlap struct {
	Since  time.Time
	Leases []OverlapLease // the newest first
	More   bool           // leases or effects were left out
}

// OverlapLease is a lease with the calls that its node has reported, those without an outcome first.
type OverlapLease struct {
	Lease   lease.Lease
	Effects []lease.Evidence
}

// Overlap lists the leases in a pattern that had not ended at a time. Without since it covers only
// domains that another site has taken over, from the time since which this site was said to be down.
func (s *Service) Overlap(ctx context.Context, p access.Operator, text string, since time.Time) (Overlap, error) {
	if err := p.May(access.Read); err != nil {
		return Overlap{}, err
	}
	pattern, err := domain.ParsePattern(strings.TrimSpace(text))
	if err != nil {
		return Overlap{}, input.ScopeError("domain", text, err)
	}
	if err := p.MayOn(access.Read, string(pattern)); err != nil {
		return Overlap{}, err
	}
	r, err := s.cache.Read(ctx)
	if err != nil {
		return Overlap{}, err
	}
	m := r.State.Index()
	if m == nil {
		return Overlap{}, domain.Refuse(domain.NoSites, "this authority has no other site, and owns every scope")
	}
	out := Overlap{Since: since.UTC()}
	counts := func(lease.Lease) bool { return true }
	if since.IsZero() {
		out.Since, err = earliestTakeover(m, pattern)
		if err != nil {
			return Overlap{}, err
		}
		counts = func(l lease.Lease) bool {
			at, lost := takenOverSince(m.Site, *m.Of(l.Scope.String()))
			outlastedTakeover := l.State != lease.Ended || l.EndedAt.After(at)
			return lost && outlastedTakeover
		}
	}
	if err := s.addOverlapLeases(ctx, &out, pattern, operator.ViewOf(p), counts); err != nil {
		return Overlap{}, err
	}
	err = s.addOverlapEffects(ctx, &out)
	return out, err
}

// takenOverSince says since when the site counts as down, if another one has taken the domain over.
func takenOverSince(site string, r domain.Row) (time.Time, bool) {
	at := r.Last.At
	if down := r.Last.DownSince; !down.IsZero() && down.Before(at) {
		at = down
	}
	return at, r.Site != site && r.Last.Action == domain.TakenOver
}

// earliestTakeover is the earliest takenOverSince of the domains that have scopes of p.
func earliestTakeover(m *domain.Map, p domain.Pattern) (first time.Time, err error) {
	covering := m.Covering(p).Pattern
	for _, r := range m.Rows {
		at, lost := takenOverSince(m.Site, r)
		hasScopesOfPattern := r.Pattern == covering || p.Contains(r.Pattern)
		if !lost || !hasScopesOfPattern {
			continue
		}
		if first.IsZero() || at.Before(first) {
			first = at
		}
	}
	if first.IsZero() {
		err = domain.Refuse(domain.NotNow,
			"%s knows of no other site that has taken %s over; ask at the site that had it before, or name a time with --since", m.Site, p)
	}
	return first, err
}

func (s *Service) addOverlapLeases(
	ctx context.Context, to *Overlap, p domain.Pattern, view operator.View, counts func(lease.Lease) bool,
) error {
	f := store.LeaseFilter{Scopes: patternToSelection(p), Ended: true, AliveAfter: to.Since, Limit: 5 * MaxOverlapLeases}
	for {
		page, err := s.replica.Store.Leases(ctx, f)
		if err != nil {
			return fmt.Errorf("list the leases of %s: %w", p, err)
		}
		for _, l := range page {
			if !counts(l) {
				continue
			}
			to.More = len(to.Leases) == MaxOverlapLeases
			if to.More {
				return nil
			}
			to.Leases = append(to.Leases, OverlapLease{Lease: view.Lease(l)})
		}
		if len(page) < f.Limit {
			return nil
		}
		last := f.Cursor(page[len(page)-1])
		f.After = &last
	}
}

// addOverlapEffects leaves out a report of a call in flight if the node has reported more since.
func (s *Service) addOverlapEffects(ctx context.Context, to *Overlap) error {
	for i, l := range to.Leases {
		all, err := s.replica.Store.EffectsUnder(ctx, l.Lease, MaxOverlapEffects+1)
		if err != nil {
			return fmt.Errorf("read the effects of lease %s: %w", l.Lease.ID, err)
		}
		to.More = to.More || len(all) > MaxOverlapEffects
		hasFinalReport := l.Lease.Accounted || l.Lease.EndReason == lease.Released
		effects := all[:min(len(all), MaxOverlapEffects)]
		to.Leases[i].Effects = slices.DeleteFunc(effects, func(e lease.Evidence) bool { return hasFinalReport && e.Effect.Open() })
	}
	return nil
}
