package sites

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

// surveyTimeout is how long Warnings waits for the reports of other sites.
const surveyTimeout = 2 * time.Second

// Survey asks another site how it is prepared for some domains.
type Survey struct {
	Patterns []string `json:"patterns"`
	Nodes    bool     `json:"nodes,omitempty"` // the report must list the nodes too
}

// Report is the answer to a Survey.
type Report struct {
	Rules []policy.Rule       `json:"rules,omitempty"` // the policy rules that can match scopes of the patterns, in order
	Nodes map[string][]string `json:"nodes,omitempty"` // by tenant: admitted, and not for one job
	// Grants come from the configuration key `nodes`.
	Grants []access.NodeGrant `json:"grants"`
}

// buildReport answers a survey, which may be nil.
func (s *Service) buildReport(ctx context.Context, q *Survey) (*Report, error) {
	if q == nil {
		return nil, nil
	}
	out := &Report{
		Rules:  policy.RulesFor(s.replica.Policies.Rules(), q.Patterns...),
		Nodes:  map[string][]string{},
		Grants: s.replica.NodeGrants.List(),
	}
	if !q.Nodes {
		return out, nil
	}
	nodes, err := s.replica.Store.Nodes(ctx)
	if err != nil {
		return nil, fmt.Errorf("list nodes: %w", err)
	}
	asked := store.Selection{q.Patterns}
	for _, n := range nodes {
		for _, tenant := range n.Tenants {
			if n.State == store.NodeAdmitted && !n.OneJob && asked.Selects(access.WholeTenant(tenant)) {
				out.Nodes[tenant] = append(out.Nodes[tenant], n.Name)
			}
		}
	}
	return out, nil
}

// requestReport asks a question that is about no domain, so that nothing follows from its answer.
func (s *Service) requestReport(ctx context.Context, state domain.State, f domain.Facts, site string, what Survey) (*Report, error) {
	m, err := state.Ask(f, site, false)
	if err != nil {
		return nil, err
	}
	m.Domains = nil
	peer, _ := state.Peer(site)
	a, err := s.cfg.Link.Ask(ctx, peer, Message{ID: f.Nonce, Message: m, Credentials: s.cfg.Credentials, Survey: &what})
	answersQuestion := a.ID == f.Nonce && a.From == site && a.Report != nil
	if err == nil && !answersQuestion {
		err = errOtherQuestion
	}
	if err != nil {
		return nil, fmt.Errorf("ask site %s: %w", site, err)
	}
	return a.Report, nil
}

// describePolicyDiff says how the policies of another site differ in a domain, or nothing.
func (s *Service) describePolicyDiff(m *domain.Map, p domain.Pattern, site string, theirs *Report) string {
	var lines []string
	counts := func(sc scope.Scope) bool { return isScopeInDomain(m, p, sc) }
	for _, d := range policy.Compare(s.replica.Policies.Rules(), theirs.Rules, string(p), counts) {
		lines = append(lines, fmt.Sprintf("%s of %s is %s at %s and %s at %s", d.Key, d.Scope, d.Ours, m.Site, d.Theirs, site))
	}
	if theirs.Grants != nil {
		for _, d := range s.replica.NodeGrants.Compare(theirs.Grants, string(p), counts) {
			allows, forbids := site, m.Site
			if d.Ours {
				allows, forbids = forbids, allows
			}
			lines = append(lines, fmt.Sprintf("nodes lets %s acquire %s at %s and not at %s", d.Nodes, d.Scope, allows, forbids))
		}
	}
	return safetext.JoinFirst(lines, 5, ", ")
}

// Warning is something that would surprise operators after a takeover of a domain.
type Warning struct {
	Pattern domain.Pattern
	Text    string
}

// Warnings compares this site with the other one of each domain that has a standby, and of which the
// user may read all scopes, so that no tenant learns of another (I10). It asks all sites at once, and waits at
// most two seconds for them.
func (s *Service) Warnings(ctx context.Context, p access.Operator) ([]Warning, error) {
	if err := p.May(access.Read); err != nil {
		return nil, err
	}
	r, err := s.cache.Read(ctx)
	if err != nil {
		return nil, err
	}
	rows := slices.DeleteFunc(slices.Clone(r.State.Rows), func(row domain.Row) bool {
		return row.Standby == "" || !row.Involves(r.State.Site) || p.MayOn(access.Read, string(row.Pattern)) != nil
	})
	if len(rows) == 0 {
		return nil, nil
	}
	ours, err := s.buildReport(ctx, &Survey{Patterns: []string{string(domain.Rest)}, Nodes: true})
	if err != nil {
		return nil, err
	}
	copied, err := s.readCopies(ctx)
	if err != nil {
		return nil, err
	}
	var out []Warning
	m := r.State.Index()
	reports := s.surveyPartners(ctx, r, rows)
	for _, row := range rows {
		theirs := reports[row.Partner(m.Site)]
		texts := s.partnerWarnings(m, row, ours, theirs)
		if theirs != nil {
			texts = append(texts, copyWarnings(m.Site, row, copied, r.Now)...)
		}
		for _, text := range texts {
			out = append(out, Warning{Pattern: row.Pattern, Text: text})
		}
	}
	return out, nil
}

// surveyPartners returns the reports of the other sites of these rows. A site that does not respond has nil.
func (s *Service) surveyPartners(ctx context.Context, r domaincache.Records, rows []domain.Row) map[string]*Report {
	asked := map[string][]string{}
	for _, row := range rows {
		site := row.Partner(r.State.Site)
		asked[site] = append(asked[site], string(row.Pattern))
	}
	ctx, cancel := lookup.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var all sync.WaitGroup
	var mu sync.Mutex
	reports := map[string]*Report{}
	for site, patterns := range asked {
		f := s.buildFacts(r)
		all.Go(func() {
			survey := Survey{Patterns: patterns, Nodes: true}
			report, _ := s.requestReport(ctx, r.State, f, site, survey) // Talk logs why a site is silent
			mu.Lock()
			defer mu.Unlock()
			reports[site] = report
		})
	}
	all.Wait()
	return reports
}

func (s *Service) partnerWarnings(m *domain.Map, row domain.Row, ours, theirs *Report) (out []string) {
	other := row.Partner(m.Site)
	if theirs == nil {
		return []string{fmt.Sprintf("policies and nodes could not be compared, because %s does not respond", other)}
	}
	if how := s.describePolicyDiff(m, row.Pattern, other, theirs); how != "" {
		out = append(out, "the policies differ: "+how)
	}
	owner, standby := ours, theirs
	if row.Site == other {
		owner, standby = theirs, ours
	}
	unknown, all := countNodesUnknownToStandby(m, row.Pattern, owner, standby)
	if unknown > 0 {
		out = append(out, fmt.Sprintf("the standby %s does not know %d of the %d nodes that %s has for it; enrol them at both sites",
			row.Standby, unknown, all, row.Site))
	}
	return out
}

// maxCopyAge is the age from which the copy of a domain whose owner answers is worth a warning.
const maxCopyAge = time.Minute

// copyWarnings says why a takeover would lose more than seconds of the state of a domain.
func copyWarnings(site string, row domain.Row, all copies, now time.Time) []string {
	other := row.Partner(site)
	if !all.Peers[other] {
		return []string{fmt.Sprintf("a takeover would lose all freezes, ordinals and keys, because %s has an older release", other)}
	}
	c := all.of(row.Pattern)
	isCopyOfOwner := row.Site == other && c.From == other && !c.isImported()
	isOld := !c.Until.IsZero() && now.Sub(c.Until) > maxCopyAge
	if isCopyOfOwner && isOld {
		return []string{describeCopy(c.Until) + ", and a takeover would lose later ones"}
	}
	return nil
}

// countNodesUnknownToStandby counts the owner's nodes for the tenants of a domain, and those that
// the standby does not know for one of them.
func countNodesUnknownToStandby(m *domain.Map, p domain.Pattern, owner, standby *Report) (unknown, all int) {
	nodes, missing := map[string]bool{}, map[string]bool{}
	for tenant, names := range owner.Nodes {
		whole := domain.OfTenant(tenant)
		if !whole.Contains(p) && m.Of(string(whole)).Pattern != p {
			continue
		}
		known := slices.Sorted(slices.Values(standby.Nodes[tenant]))
		for _, name := range names {
			nodes[name] = true
			if _, ok := slices.BinarySearch(known, name); !ok {
				missing[name] = true
			}
		}
	}
	return len(missing), len(nodes)
}
