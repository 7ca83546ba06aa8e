package dashboard

import (
	"errors"
	"html/template"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// foundRows is how many matches of each kind the page lists.
const foundRows = 20

// findSearchBudget is how long the page searches the ended leases. Their own list searches for longer.
const findSearchBudget = 200 * time.Millisecond

type findData struct {
	Text    string
	Scopes  []*overview.Scope
	Holders []*overview.Held
	Waiters []*waitqueue.Waiter
	Nodes   []*overview.Node
	Ended   *endedMatches // nil: they were not searched
	Refused refusedMatches
	Similar *overview.Scope
	// Labels has those of the devices among Scopes whose name or labels have the text.
	Labels map[string]device.Labels

	ScopeCount, JobCount, NodeCount int

	HasMoreScopes bool // than ScopeCount
}

func (d *Dashboard) showFindPage(r *request) (view, error) {
	text, _ := usertext.Unquote(r.Value("q"))
	if id, err := ulid.ParseStrict(usertext.Term(text)); err == nil {
		return view{Redirect: pageURL("/job", "id", id.String())}, nil
	}
	if text == "" {
		return view{Redirect: "/leases"}, nil
	}
	data, err := d.findMatches(r, text)
	if err == nil && data.isEmpty() && d.hasNewJob(r, text) {
		r.refreshBoard()
		data, err = d.findMatches(r, text)
	}
	if err != nil {
		return view{}, err
	}
	exact, isJob := data.exactMatchURL()
	if exact != "" && !isJob {
		return view{Redirect: exact}, nil
	}
	if data.Ended, err = d.findEndedLeases(r, text); err != nil {
		return view{}, err
	}
	refused, isPartial, err := d.Operator.FindRefusals(r.Context(), r.User, store.ParseSearch(text))
	data.Refused = refusedMatches{Rows: firstN(refused, foundRows), Count: len(refused), IsPartial: isPartial}
	if exact != "" && !data.mayNamePastJob() {
		return view{Redirect: exact}, err
	}
	return view{Template: "find", Data: data}, err
}

// refusedMatches is the newest requests that match a search, and have ended without a grant.
type refusedMatches struct {
	Rows      []operator.Request
	Count     int
	IsPartial bool // older ones were not searched
}

// mayNamePastJob reports whether the text is also the name of a job that has ended, or may be beyond the rows.
func (f *findData) mayNamePastJob() bool {
	hasHeld := slices.ContainsFunc(f.Ended.Rows, func(l lease.Lease) bool { return f.namesHolder(l.Holder) })
	wasRefused := slices.ContainsFunc(f.Refused.Rows, func(r operator.Request) bool { return f.namesHolder(r.Job.Holder) })
	hasMore := f.Ended.HasMore || f.Refused.Count > foundRows
	return hasHeld || wasRefused || hasMore
}

// endedMatches is the newest ended leases that match a search.
type endedMatches struct {
	Rows      []lease.Lease
	HasMore   bool         // older ones match too
	IsPartial bool         // older ones were not searched
	List      template.URL // all of them
}

func (d *Dashboard) findEndedLeases(r *request, text string) (*endedMatches, error) {
	q, err := d.parseEndedLeasesQuery(r, text)
	if err != nil {
		return nil, err
	}
	q.Page = page.Request{Limit: foundRows, Count: page.CountNone}
	q.SearchBudget = findSearchBudget
	found, err := d.Operator.Leases(r.Context(), r.User, q)
	ended := &endedMatches{
		HasMore:   found.Next != "" && !found.IsPartial,
		IsPartial: found.IsPartial,
		List:      pageURL("/leases", "state", stateEnded, "q", text),
	}
	if _, isSlow := errors.AsType[*page.SlowSearchError](err); isSlow { // the other matches are still of use
		ended.IsPartial = true
		return ended, nil
	}
	for _, row := range found.Rows {
		ended.Rows = append(ended.Rows, row.Lease)
	}
	return ended, err
}

// hasNewJob reports whether the store has a holder or a waiter with the text that may be newer than
// the Board. The id of each begins with the time of its request. An error counts as no.
func (d *Dashboard) hasNewJob(r *request, text string) bool {
	const clockError = 10 * time.Second // a job of a node whose clock is further behind shows with the next Board
	since, _ := ulid.New(ulid.Timestamp(r.Board.Now.Add(-clockError)), nil)
	q := operator.LeaseQuery{Search: text, FromID: since.String(), Page: page.Request{Limit: 1, Count: page.CountNone}}
	if waiters, _ := d.Operator.Waiters(r.Context(), r.User, operator.WaiterQuery(q)); len(waiters.Rows) > 0 {
		return true
	}
	leases, _ := d.Operator.Leases(r.Context(), r.User, q)
	return len(leases.Rows) > 0
}

// findMatches lists a job only for its own texts. Its scope and its node have rows of their own.
func (d *Dashboard) findMatches(r *request, text string) (*findData, error) {
	q, err := newSearch(text)
	if err != nil {
		return nil, err
	}
	stored, err := d.findStoredScopes(r, q.text)
	if err != nil {
		return nil, err
	}
	b := r.Board
	data := &findData{
		Text:    q.text,
		Scopes:  filterRows(slices.Collect(b.Scopes), func(s *overview.Scope) bool { return q.matchesAny(s.Name) }),
		Holders: filterRows(b.Leases, func(h *overview.Held) bool { return q.matchesHolderOf(h.Lease) }),
		Waiters: filterRows(b.Waiters, q.matchesJobOf),
		Nodes:   filterRows(b.Nodes, func(n *overview.Node) bool { return q.matchesAny(n.Name) }),
	}
	slices.SortFunc(data.Scopes, (*overview.Scope).Compare)
	for _, rec := range stored.Records {
		if s := b.IdleScope(rec); s != nil {
			data.Scopes = append(data.Scopes, s)
		}
	}
	added := d.addMatchingDevices(r, q, data)
	data.ScopeCount = max(stored.Total+added, len(data.Scopes))
	if stored.Total > page.MaxBriefTotal {
		data.ScopeCount = page.MaxBriefTotal
		data.HasMoreScopes = true
	}
	data.JobCount = len(data.Holders) + len(data.Waiters)
	data.NodeCount = len(data.Nodes)
	if data.isEmpty() {
		data.Similar = findSimilarScope(b, q)
	}
	return data, nil
}

func (d *Dashboard) findStoredScopes(r *request, text string) (operator.Found, error) {
	if len(text) > 2*scope.MaxName { // a long link
		return operator.Found{}, nil
	}
	return d.Operator.FindScopesBriefly(r.Context(), r.User, operator.ScopeQuery{Text: text, Limit: foundRows})
}

func (s search) matchesHolderOf(l *lease.Lease) bool {
	if l.IsDelegation() { // it is named after its node
		return s.MatchesJob(l.Holder, l.Origin, false, l.Node)
	}
	return s.MatchesJob(l.Holder, l.Origin, l.IsShared(), l.KeptBy().String(), string(l.Operation()))
}

func (s search) matchesJobOf(w *waitqueue.Waiter) bool {
	return s.MatchesJob(w.Holder, w.Origin, w.Options.Shared, string(w.Operation))
}

// addMatchingDevices adds the devices with the text in their name or labels. It returns how many match by a label only.
func (d *Dashboard) addMatchingDevices(r *request, q search, data *findData) (byLabel int) {
	listed := map[scope.Scope]bool{}
	for _, s := range data.Scopes {
		listed[s.Scope] = true
	}
	data.Labels = map[string]device.Labels{}
	matches := func(dev *inventory.Device) bool { return q.matchesAny(dev.Scope.String(), string(dev.Labels)) }
	for _, dev := range d.Operator.FindDevices(r.User, matches) {
		data.Labels[dev.Scope.String()] = dev.Labels
		if !listed[dev.Scope] {
			data.Scopes = append(data.Scopes, r.Board.Scope(dev.Scope))
		}
		if !q.matchesAny(dev.Scope.String()) {
			byLabel++
		}
	}
	return byLabel
}

func (f *findData) isEmpty() bool { return f.ScopeCount+f.JobCount+f.NodeCount == 0 }

// isOneOf reports whether the text is one of the names.
func (f *findData) isOneOf(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, f.Text) })
}

func (f *findData) namesHolder(h lease.Holder) bool {
	return f.isOneOf(h.ID, h.String(), formatHolder(h))
}

// exactMatchURL returns the page of the one match whose name is the text, or nothing.
func (f *findData) exactMatchURL() (_ template.URL, isJob bool) {
	var pages []template.URL
	isScope := func(s *overview.Scope) bool {
		names := []string{s.Name, s.Scope.Name()}
		for label, value := range f.Labels[s.Name].All() {
			if label == "serial" {
				names = append(names, value)
			}
		}
		return f.isOneOf(names...)
	}
	for _, s := range filterRows(f.Scopes, isScope) {
		pages = append(pages, scopePageURL(s.Name))
	}
	for _, h := range filterRows(f.Holders, func(h *overview.Held) bool { return f.namesHolder(h.Lease.Holder) }) {
		pages = append(pages, scopePageURL(h.Of.Name))
		isJob = true
	}
	for _, w := range filterRows(f.Waiters, func(w *waitqueue.Waiter) bool { return f.namesHolder(w.Holder) }) {
		pages = append(pages, pageURL("/job", "id", w.ID))
		isJob = true
	}
	for _, n := range filterRows(f.Nodes, func(n *overview.Node) bool { return f.isOneOf(n.Name) }) {
		pages = append(pages, pageURL("/node", "n", n.Name, "t", n.Tenant()))
	}
	if len(pages) != 1 {
		return "", false
	}
	return pages[0], isJob
}

// Shown returns the first matches of each kind.
func (f *findData) Shown() findData {
	return findData{Scopes: firstN(f.Scopes, foundRows), Holders: firstN(f.Holders, foundRows), Waiters: firstN(f.Waiters, foundRows), Nodes: firstN(f.Nodes, foundRows)}
}

// IsTruncated reports whether Shown leaves any out.
func (f *findData) IsTruncated() bool {
	return max(f.ScopeCount, len(f.Holders), len(f.Waiters), f.NodeCount) > foundRows
}

// QueuePosition returns the first queue of a request that the user reads, and its position there.
func (r *request) QueuePosition(w *waitqueue.Waiter) (out struct {
	Scope    *overview.Scope
	Position int
}) {
	if at := slices.IndexFunc(w.Scopes(), func(s scope.Scope) bool { return r.User.Reads(s) }); at >= 0 {
		out.Scope = r.Board.Scope(w.ScopeRequests[at].Scope)
		out.Position = slices.Index(out.Scope.Queue, w) + 1
	}
	return out
}

// findSimilarScope returns a scope whose name begins like a search, but for a typing error or two.
func findSimilarScope(b *overview.Board, q search) (best *overview.Scope) {
	const longest = 64
	wanted := strings.ToLower(q.text[strings.IndexByte(q.text, ':')+1:])
	if len(wanted) < 4 || len(wanted) > longest {
		return nil
	}
	least := min(len(wanted)/4, 2) + 1
	for s := range b.Scopes {
		name := strings.ToLower(s.Scope.Name())
		distance := usertext.EditDistance(wanted, name[:min(len(name), len(wanted))])
		if distance < least || distance == least && best != nil && s.Compare(best) < 0 {
			best, least = s, distance
		}
	}
	return best
}
