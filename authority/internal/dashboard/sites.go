package dashboard

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/moment"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/typed"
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
	all, err := d.Sites.Overview(r.Context(), r.Person)
	if err != nil {
		return view{}, err
	}
	data := &sitesData{Overview: all, Own: len(filterRows(all.Domains, func(d sites.Domain) bool { return d.Site == all.Site }))}
	data.Rows, data.Pager = paginateRows(r, slices.SortedStableFunc(slices.Values(all.Domains), func(a, b sites.Domain) int {
		return cmp.Compare(domainSortRank(a), domainSortRank(b))
	}))
	v := view{Template: "sites", Nav: "sites", Shape: fmt.Sprint(len(all.Sites)), Data: data}
	if data.Compared = r.Value("compare") != "" && len(all.Sites) > 0; data.Compared {
		v.Shape = ""
		data.Warnings, err = d.Sites.Warnings(r.Context(), r.Person)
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

	Preview *sites.Forecast // of the form that shows it; nil: the user may not decide
}

func (d *Dashboard) loadDomainData(r *request) (*domainData, error) {
	text := typed.Word(r.Value("d"))
	asked, err := domain.ParsePattern(text)
	if err != nil {
		return nil, input.ScopeError("domain", text, err)
	}
	all, err := d.Sites.Overview(r.Context(), r.Person)
	if err != nil {
		return nil, err
	}
	data := &domainData{Asked: asked, All: all}
	for _, known := range all.Domains {
		if known.Pattern.Contains(asked) && (data.Pattern == "" || data.Pattern.Contains(known.Pattern)) {
			data.Domain = known
		}
	}
	if data.Pattern == "" || (asked != domain.Rest && !r.Person.MayOnPart(access.Read, string(asked))) {
		return nil, fmt.Errorf("domain %s: %w: this authority has no other site, or you cannot see these scopes", asked, coordinator.ErrNotFound)
	}
	return data, nil
}

func (d *Dashboard) showDomainPage(r *request) (view, error) {
	data, err := d.loadDomainData(r)
	if err == nil && data.Handover.To != "" && r.Person.MayOn(access.Read, string(data.Pattern)) == nil {
		data.Domain, err = d.Sites.Domain(r.Context(), r.Person, string(data.Pattern))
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
	data := overlapData{Pattern: typed.Word(r.Value("d"))}
	since, err := r.parseTimeField("since", moment.Last)
	if err == nil {
		data.Overlap, err = d.Sites.Overlap(r.Context(), r.Person, data.Pattern, since)
	}
	return view{Template: "overlap", Nav: "sites", Data: data}, err
}

// UnseenDomainOf returns the domain of a scope if nobody has opened it since its take-over, or nil.
func (r *request) UnseenDomainOf(s scope.Scope) *sites.Domain {
	if d := r.d.Sites.Covering(r.Person, s); d != nil && d.Unseen != 0 {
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
	d := r.d.Sites.Covering(r.Person, s)
	if d == nil || !d.Away() && d.Condition != sites.Unconfirmed && d.Condition != sites.Pausing && !d.Draining() {
		return nil
	}
	return d
}
