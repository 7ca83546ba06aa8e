package dashboard

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

type sitesData struct {
	sites.Overview
	Rows     []sites.Domain // those that need attention first
	Pager    pager
	Own      int
	Compared bool // the partners were asked for Warnings
	Warnings []sites.Warning
}

// showSitesPage asks the other sites only on request, because one that is cut off responds late.
func (d *Dashboard) showSitesPage(r *request) (view, error) {
	all, err := d.Sites.Overview(r.Context(), r.User)
	if err != nil {
		return view{}, err
	}
	data := &sitesData{Overview: all, Own: len(filterRows(all.Domains, func(d sites.Domain) bool { return d.Site == all.Site }))}
	data.Rows, data.Pager = r.paginateRows(slices.SortedStableFunc(slices.Values(all.Domains), func(a, b sites.Domain) int {
		return cmp.Compare(domainSortRank(a), domainSortRank(b))
	}))
	v := view{Template: "sites", Nav: "sites", Shape: fmt.Sprint(len(all.Sites)), Data: data}
	data.Compared = r.Value("compare") != "" && len(all.Sites) > 0
	if data.Compared {
		v.Shape = ""
		data.Warnings, err = d.Sites.Warnings(r.Context(), r.User)
	}
	return v, err
}

func domainSortRank(d sites.Domain) int {
	if d.Condition == sites.Serving || d.Condition == sites.Elsewhere {
		return 1
	}
	return 0
}

// domainData is a pattern with the domain that covers it. The page of a domain and the decisions about
// it share it.
type domainData struct {
	sites.Domain
	Asked domain.Pattern // the domain, or a part of it
	All   sites.Overview

	Preview *sites.Preview // of the form that shows it; nil: the user may not decide
}

func (d *Dashboard) loadDomainData(r *request) (*domainData, error) {
	text := usertext.Word(r.Value("d"))
	asked, err := domain.ParsePattern(text)
	if err != nil {
		return nil, input.ScopeError("domain", text, err)
	}
	all, err := d.Sites.Overview(r.Context(), r.User)
	if err != nil {
		return nil, err
	}
	data := &domainData{Asked: asked, All: all}
	for _, known := range all.Domains {
		if known.Pattern.Contains(asked) && (data.Pattern == "" || data.Pattern.Contains(known.Pattern)) {
			data.Domain = known
		}
	}
	if data.Pattern == "" || (asked != domain.Rest && !r.User.MayOnPart(access.Read, string(asked))) {
		return nil, fmt.Errorf("domain %s: %w: this authority has no other site, or you cannot see these scopes", asked, coordinator.ErrNotFound)
	}
	return data, nil
}

func (d *Dashboard) showDomainPage(r *request) (view, error) {
	data, err := d.loadDomainData(r)
	if err == nil && data.Handover.To != "" && r.User.MayOn(access.Read, string(data.Pattern)) == nil {
		data.Domain, err = d.Sites.Domain(r.Context(), r.User, string(data.Pattern))
	}
	return view{Template: "domain", Nav: "sites", Shape: fixedShape, Data: data}, err
}

func domainPageURL(p domain.Pattern) template.URL { return pageURL("/domain", "d", p) }

// Mine reports whether this site owns the domain.
func (d *domainData) Mine() bool { return d.Site == d.All.Site }

// Movable reports whether a handover or a change of the standby can begin.
func (d *domainData) Movable() bool { return d.Serves(d.All.Site) && d.Handover.To == "" }

// Takeable reports whether the page offers a take-over. With a standby that is destroyed, the owner
// gets there from the form of the standby.
func (d *domainData) Takeable() bool { return d.Involves(d.All.Site) && !d.Serves(d.All.Site) }

// Openable reports whether a take-over has left something closed that a user can open now.
func (d *domainData) Openable() bool { return d.Condition == sites.Unseen }

// Lost reports whether another site has taken the domain over.
func (d *domainData) Lost() bool { return !d.Mine() && d.Last.Action == domain.TakenOver }

// Inside lists the more exact domains, which a decision about the pattern does not move.
func (d *domainData) Inside() (out []string) {
	for _, in := range d.All.Domains {
		if in.Pattern != d.Asked && d.Asked.Contains(in.Pattern) {
			out = append(out, string(in.Pattern))
		}
	}
	return out
}

// Holding returns the leases that a handover waits for, and that get a line.
func (d *domainData) Holding() []lease.Lease { return firstN(d.Left.Leases, shownHolders) }

// InTheWay returns the obstacles of a handover that get a line.
func (d *domainData) InTheWay() []sites.Obstacle { return firstN(d.Left.Obstacles, shownHolders) }

// Longest returns the lease of a handover that may end last. It is nil if one has no limit.
func (d *domainData) Longest() *lease.Lease {
	if len(d.Left.Leases) == 0 || slices.ContainsFunc(d.Left.Leases, func(l lease.Lease) bool { return l.MaxUntil.IsZero() }) {
		return nil
	}
	return new(slices.MaxFunc(d.Left.Leases, func(a, b lease.Lease) int { return a.MaxUntil.Compare(b.MaxUntil) }))
}

type overlapData struct {
	sites.Overlap
	Pattern string
}

func (d *Dashboard) showOverlapPage(r *request) (view, error) {
	data := overlapData{Pattern: usertext.Word(r.Value("d"))}
	since, err := r.parseTimeField("since", timetext.Last)
	if err == nil {
		data.Overlap, err = d.Sites.Overlap(r.Context(), r.User, data.Pattern, since)
	}
	return view{Template: "overlap", Nav: "sites", Data: data}, err
}

// UnseenDomainOf returns the domain of a scope if nobody has opened it since its take-over, or nil.
func (r *request) UnseenDomainOf(s scope.Scope) *sites.Domain {
	if d := r.d.Sites.Covering(r.User, s); d != nil && d.Unseen != 0 {
		return d
	}
	return nil
}

// DomainOf returns the domain of a scope if it keeps requests from being granted here, or nil.
func (r *request) DomainOf(name any) *sites.Domain {
	s, err := scope.Parse(fmt.Sprint(name))
	if err != nil {
		return nil
	}
	d := r.d.Sites.Covering(r.User, s)
	if d == nil || !d.Away() && d.Condition != sites.Unconfirmed && d.Condition != sites.Pausing && !d.Draining() {
		return nil
	}
	return d
}

// noStandby is the value of the choice that lets a standby go. No site can have this name.
const noStandby = "-"

// siteErrorToRefusal makes a rejection by a rule of the sites show up in the form. Other errors
// pass unchanged.
func siteErrorToRefusal(err error) error {
	if refused, ok := errors.AsType[*domain.RefusedError](err); ok {
		return refusal{lease.Answer{Detail: refused.Detail}}
	}
	if errors.Is(err, domaincache.ErrWaits) {
		return refusal{lease.Answer{Detail: err.Error()}}
	}
	return err
}

// domainPreview is the dry run of the decision of a form.
type domainPreview func(*request, *domainData) (sites.Preview, error)

// newDomainFormHandler returns the handler of a form that needs nothing but its domain.
func (d *Dashboard) newDomainFormHandler(template string, preview domainPreview) handler {
	return func(r *request) (view, error) {
		data, err := d.loadDomainWithPreview(r, preview)
		return view{Template: template, Nav: "sites", Data: data}, err
	}
}

func (d *Dashboard) loadDomainWithPreview(r *request, preview domainPreview) (*domainData, error) {
	data, err := d.loadDomainData(r)
	if err != nil {
		return nil, err
	}
	found, err := preview(r, data)
	found.Rejection = r.Hide(found.Rejection)
	data.Preview, err = r.toPreview(found, err)
	return data, err
}

// chosenSite returns the site that the select of a form shows.
func (r *request) chosenSite(of *domainData) string {
	var first string
	if len(of.All.Sites) > 0 {
		first = of.All.Sites[0].Name
	}
	return cmp.Or(r.Value("site"), of.Standby, first)
}

func (d *Dashboard) previewHandover(r *request, of *domainData) (sites.Preview, error) {
	w, err := r.parseHandoverRequest(of.Asked)
	if err != nil {
		return sites.Preview{}, err
	}
	w.Site = r.chosenSite(of)
	return d.Sites.PreviewHandover(r.Context(), r.User, w)
}

func (d *Dashboard) previewCancelHandover(r *request, of *domainData) (sites.Preview, error) {
	return d.Sites.PreviewCancelHandover(r.Context(), r.User, string(of.Pattern))
}

func (d *Dashboard) previewStandby(r *request, of *domainData) (sites.Preview, error) {
	if of.Standby != "" {
		return d.Sites.PreviewDismissStandby(r.Context(), r.User, string(of.Asked))
	}
	return d.Sites.PreviewNameStandby(r.Context(), r.User, sites.DomainRequest{Pattern: string(of.Asked), Site: r.chosenSite(of)})
}

func (d *Dashboard) previewOpenDomain(r *request, of *domainData) (sites.Preview, error) {
	o := r.buildOpening(of.Asked)
	o.Scopes = o.Scopes || !r.IsResent() // its box is ticked at first
	return d.Sites.PreviewOpen(r.Context(), r.User, o)
}

// showTakeOverForm has no preview: submitTakeOver responds with the dry run.
func (d *Dashboard) showTakeOverForm(r *request) (view, error) {
	data, err := d.loadDomainData(r)
	return view{Template: "take-over", Nav: "sites", Data: data}, err
}

// checkDomainAdmin returns the form's pattern, and fails unless the user administers it. Call it
// before reading the rest of the form.
func (r *request) checkDomainAdmin() (domain.Pattern, error) {
	text := usertext.Word(r.Value("d"))
	p, err := domain.ParsePattern(text)
	if err != nil {
		return "", input.ScopeError("domain", text, err)
	}
	return p, r.User.MayOn(access.Admin, string(p))
}

// checkDomainConfirmed is checkDomainAdmin for a form in which the user must type the pattern
// again.
func (r *request) checkDomainConfirmed() (domain.Pattern, error) {
	p, err := r.checkDomainAdmin()
	if err != nil {
		return "", err
	}
	return p, r.checkTypedName("name", string(p))
}

func (r *request) buildSiteRequest(p domain.Pattern) sites.DomainRequest {
	return sites.DomainRequest{Pattern: string(p), Site: r.Value("site"), Reason: r.Value("reason"), Offline: r.Value("offline") != ""}
}

func (r *request) parseHandoverRequest(p domain.Pattern) (sites.HandoverRequest, error) {
	text := r.Value("timeout")
	timeout, err := timetext.Duration(cmp.Or(text, "0s"))
	if err != nil {
		return sites.HandoverRequest{}, &input.Error{Field: "timeout", Value: input.Clip(text), Problem: timetext.Problem(err)}
	}
	return sites.HandoverRequest{
		DomainRequest:    r.buildSiteRequest(p),
		Timeout:          timeout,
		IgnorePolicies:   r.Value("ignore-policies") != "",
		DropReservations: r.Value("drop-reservations") != "",
	}, nil
}

func (r *request) buildOpening(p domain.Pattern) sites.Opening {
	return sites.Opening{Pattern: string(p), Scopes: r.Value("scopes") != "", Keys: r.Value("keys") != "", Seen: r.Value("seen")}
}

// handoverData is what a handover would hit.
type handoverData struct {
	*domainData
	Held, Waiting int
}

func (d *Dashboard) showHandoverForm(r *request) (view, error) {
	of, err := d.loadDomainWithPreview(r, d.previewHandover)
	if err != nil {
		return view{}, err
	}
	inside := of.Inside()
	moves := func(s *overview.Scope) bool {
		name := domain.Pattern(s.Name)
		return of.Asked.Contains(name) && !slices.ContainsFunc(inside, func(p string) bool { return domain.Pattern(p).Contains(name) })
	}
	return view{
		Template: "handover",
		Nav:      "sites",
		Data: handoverData{
			domainData: of,
			Waiting:    overview.WaitingFor(filterRows(r.Board.Queues, moves)),
			Held:       len(filterRows(r.Board.Leases, func(h *overview.Held) bool { return moves(h.Of) })),
		},
	}, nil
}

func (d *Dashboard) submitHandover(r *request) (view, error) {
	p, err := r.checkDomainConfirmed()
	if err != nil {
		return view{}, err
	}
	w, err := r.parseHandoverRequest(p)
	if err != nil {
		return view{}, err
	}
	stored, err := d.Sites.Handover(r.Context(), r.User, w)
	return d.showDomainResult(r, p, stored.Unchanged, err)
}

// showDomainResult leads to the page of the domain. If the decision has changed nothing, that page says so.
func (d *Dashboard) showDomainResult(r *request, p domain.Pattern, unchanged string, err error) (view, error) {
	switch {
	case err != nil:
		return view{}, siteErrorToRefusal(err)
	case unchanged != "":
		return r.showUnchanged(unchanged, d.showDomainPage)
	}
	return view{Redirect: domainPageURL(p)}, nil
}

func (d *Dashboard) submitCancelHandover(r *request) (view, error) {
	p, err := r.checkDomainAdmin()
	if err != nil {
		return view{}, err
	}
	stored, err := d.Sites.CancelHandover(r.Context(), r.User, string(p))
	return d.showDomainResult(r, p, stored.Unchanged, err)
}

func (d *Dashboard) submitStandby(r *request) (view, error) {
	p, err := r.checkDomainConfirmed()
	var stored sites.Domain
	switch w := r.buildSiteRequest(p); {
	case err != nil:
	case w.Site == noStandby:
		stored, err = d.Sites.DismissStandby(r.Context(), r.User, w.Pattern, w.Reason)
	default:
		stored, err = d.Sites.NameStandby(r.Context(), r.User, w)
	}
	return d.showDomainResult(r, p, stored.Unchanged, err)
}

func (d *Dashboard) submitOpenDomain(r *request) (view, error) {
	p, err := r.checkDomainConfirmed()
	o := r.buildOpening(p)
	var stored sites.Opened
	switch {
	case err != nil:
	case !o.Scopes && !o.Keys:
		err = &input.Error{Field: "open", Problem: "must be the scopes, the idempotency keys or both"}
	default:
		stored, err = d.Sites.Open(r.Context(), r.User, o)
	}
	return d.showDomainResult(r, p, stored.Unchanged, err)
}

// takeOverData is the operator's takeover request, with what its dry run has found.
type takeOverData struct {
	sites.TakeOver
	sites.Taken
	Own string
}

// Down names the sites that are said to be down, as the user has to type them.
func (t takeOverData) Down() string { return strings.Join(t.Taken.From, " ") }

// Since is the time in a form that means the same when it is sent back.
func (t takeOverData) Since() string { return t.DownSince.UTC().Format(time.RFC3339) }

// ClosedNames names the first scopes that stay closed.
func (t takeOverData) ClosedNames() string {
	const listed = 20
	var names []string
	for _, rec := range t.Taken.Closed {
		names = append(names, rec.Scope.String())
	}
	return safetext.JoinFirst(names, listed, ", ")
}

// Shown is a hash of the decision on the page of the dry run.
func (t takeOverData) Shown() string {
	shown := []any{t.Since(), t.Down(), t.Destroyed}
	for _, d := range t.Domains {
		shown = append(shown, d.Pattern)
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendln(nil, shown...)))
}

// submitTakeOver first responds with a dry run. It takes over only what that page has shown, and
// only when the operator has typed again which site is down.
func (d *Dashboard) submitTakeOver(r *request) (view, error) {
	p, err := r.checkDomainAdmin()
	if err != nil {
		return view{}, err
	}
	t := takeOverData{
		Own: d.Sites.Notice(r.User).Site,
		TakeOver: sites.TakeOver{
			Pattern:   string(p),
			From:      r.Value("from"),
			Destroyed: r.Value("destroyed") != "",
			Reason:    r.Value("reason"),
			DryRun:    true,
		},
	}
	if t.DownSince, err = r.parseTimeField("down_since", timetext.Last); err != nil {
		return view{}, err
	}
	t.Taken, err = d.Sites.TakeOver(r.Context(), r.User, t.TakeOver)
	switch {
	case err != nil, len(t.Domains) == 0: // as when the form is sent again
		return d.showDomainResult(r, p, t.Unchanged, err)
	case r.Value("shown") != t.Shown():
		if r.Value("shown") != "" {
			r.Problem = "the takeover is no longer the one that you have seen. Read it again, and confirm it"
		}
		return view{Template: "take-over-confirm", Nav: "sites", Data: t}, nil
	}
	if err := r.checkTypedName("name", t.Down()); err != nil {
		return view{}, err
	}
	t.DryRun = false
	stored, err := d.Sites.TakeOver(r.Context(), r.User, t.TakeOver)
	return d.showDomainResult(r, t.Domains[0].Pattern, stored.Unchanged, err)
}
