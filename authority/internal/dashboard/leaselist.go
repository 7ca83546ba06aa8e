package dashboard

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// stateEnded is the state of the filter that lists former leases.
const stateEnded = "ended"

type leasesData struct {
	Kind, State, Waited filterSelect

	Rows    []*overview.Held
	Ended   []lease.Lease // instead of Rows
	Usual   map[scope.Scope]coordinator.Usual
	Pager   pager
	Overdue int
	Similar *overview.Scope // to a search without a match

	IsPartial bool   // the search has not reached the oldest lease; Pager.Next continues it
	OnlyScope string // the search has named this scope in full, so no other is listed
}

func (d *Dashboard) showLeasesPage(r *request) (view, error) {
	q, err := r.parseSearch()
	if err != nil {
		return view{}, err
	}
	data := leasesData{
		Kind:   r.newFilterSelect("Kind", "kind", append([]scope.Kind{"all"}, scope.Kinds()...)...),
		Waited: r.newFilterSelect("Waiting", "waiting", "any", "somebody"),
		State: r.newFilterSelect("State", "state", "all", overview.Owned, overview.Overdue, overview.Silent, overview.Uncertain, overview.Flapping,
			overview.Draining, overview.Cleaning, overview.Claimed, stateEnded),
	}
	if err := data.checkFiltersApply(r); err != nil {
		return view{}, err
	}
	v := view{Template: "leases", Nav: "leases", Shape: fixedShape, Data: &data}
	if data.State.Chosen == stateEnded && r.Value("as") == "csv" {
		return d.exportEndedLeases(r)
	}
	if data.State.Chosen == stateEnded {
		v.Shape = "" // counting them is too much work to repeat at every change
		return v, d.loadEndedLeases(r, &data)
	}
	rows := filterRows(r.Board.Leases, func(h *overview.Held) bool { return data.matchesFilter(h, q, r.Value("node")) })
	r.sortByRequestedColumn(rows, leaseSortOrders())
	if r.Value("as") == "csv" {
		return toHeldLeasesExport(rows).toView(r), nil
	}
	data.Overdue = len(filterRows(rows, func(h *overview.Held) bool { return h.State == overview.Overdue }))
	data.Rows, data.Pager = r.paginateRows(rows)
	if len(rows) == 0 {
		data.Similar = findSimilarScope(r.Board, q)
	}
	data.Usual, err = d.Overview.Usual(r.Context(), r.Board, data.Rows)
	return v, err
}

// checkFiltersApply refuses an export with a filter that its state lacks. A page gets such a filter from its form
// when the user changes the state, so it only removes the filter from its links.
func (f leasesData) checkFiltersApply(r *request) error {
	isUnused := map[string]bool{"since": r.Value("since") != "", "until": r.Value("until") != ""}
	if f.State.Chosen == stateEnded {
		isUnused = map[string]bool{f.Kind.Name: !f.Kind.selectsAll(), f.Waited.Name: !f.Waited.selectsAll()}
	}
	query := r.URL.Query()
	for name := range r.URL.Query() {
		if !isUnused[name] {
			continue
		}
		if r.wantsExport() {
			problem := "is no filter of leases with state=" + f.State.Chosen + "; only state=ended has since and until"
			return &input.Error{Field: name, Value: input.Clip(r.Value(name)), Problem: problem}
		}
		query.Del(name)
		r.URL.RawQuery = query.Encode()
	}
	return nil
}

// endedSearchBudget is how long the list of ended leases searches before it offers to continue.
const endedSearchBudget = 5 * time.Second

// parseEndedLeasesQuery returns the query for the store. The full name of a scope that has had a lease selects that scope
// alone, because only its history has an index.
func (d *Dashboard) parseEndedLeasesQuery(r *request, text string) (q operator.LeaseQuery, err error) {
	q = operator.LeaseQuery{State: stateEnded, Node: r.Value("node"), Search: text}
	q.Since, q.Until, err = r.parsePeriod(r.Value("since"))
	if _, errScope := scope.Parse(text); err != nil || errScope != nil {
		return q, err
	}
	history, err := d.Operator.Leases(r.Context(), r.User, operator.LeaseQuery{Scope: text, Ended: true, Page: page.Request{Limit: 1, Count: page.CountNone}})
	if len(history.Rows) > 0 {
		q.Scope = text
		q.Search = ""
	}
	return q, err
}

// parsePeriod reads the fields since and until. An absent one is zero, but until is read as if since were sinceText.
func (r *request) parsePeriod(sinceText string) (since, until time.Time, _ error) {
	parseSince := func(text string, now time.Time) (time.Time, error) {
		return timetext.LastStart(text, r.Value("until"), now)
	}
	parseUntil := func(text string, now time.Time) (time.Time, error) { return timetext.LastEnd(sinceText, text, now) }
	since, errSince := r.parseTimeField("since", parseSince)
	until, errUntil := r.parseTimeField("until", parseUntil)
	return since, until, cmp.Or(errSince, errUntil)
}

func (d *Dashboard) loadEndedLeases(r *request, data *leasesData) error {
	q, err := d.parseEndedLeasesQuery(r, r.Value("q"))
	if err != nil {
		return err
	}
	q.Page = r.storePageRequest()
	q.SearchBudget = endedSearchBudget
	found, err := d.Operator.Leases(r.Context(), r.User, q)
	for _, row := range found.Rows {
		data.Ended = append(data.Ended, row.Lease)
	}
	data.Pager = r.newStorePager(found)
	data.IsPartial = found.IsPartial
	data.OnlyScope = q.Scope
	return err
}

// HasChoice reports whether a select of the filter leaves leases out.
func (f leasesData) HasChoice() bool {
	return !f.Kind.selectsAll() || !f.State.selectsAll() || !f.Waited.selectsAll()
}

// IsRestOfList reports whether the page ends a list whose earlier pages were not counted.
func (f leasesData) IsRestOfList() bool {
	isLastOfSeveral := f.Pager.Previous != "" && f.Pager.Next == ""
	return f.State.Chosen == stateEnded && isLastOfSeveral && f.Pager.Total <= len(f.Ended)
}

func (f leasesData) matchesFilter(h *overview.Held, q search, node string) bool {
	l := h.Lease
	isSelected := f.Kind.matchesFilter(string(l.Scope.Kind())) && f.State.matchesFilter(string(h.State))
	matchesQueue := f.Waited.selectsAll() || len(h.Of.Queue) > 0
	matchesNode := node == "" || l.Node == node
	passesFilters := isSelected && matchesQueue && matchesNode
	return passesFilters && q.MatchesLease(l)
}

func leaseSortOrders() map[string]func(a, b *overview.Held) int {
	return map[string]func(a, b *overview.Held) int{
		"scope":   func(a, b *overview.Held) int { return strings.Compare(a.Of.Name, b.Of.Name) },
		"holder":  func(a, b *overview.Held) int { return compareHolders(a.Lease.Holder, b.Lease.Holder) },
		"node":    func(a, b *overview.Held) int { return strings.Compare(a.Lease.Node, b.Lease.Node) },
		"held":    func(a, b *overview.Held) int { return a.Lease.AcquiredAt.Compare(b.Lease.AcquiredAt) },
		"waiting": func(a, b *overview.Held) int { return cmp.Compare(len(b.Of.Queue), len(a.Of.Queue)) },
	}
}

func compareHolders(a, b lease.Holder) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.ID, b.ID))
}

// listLeaseColumns returns the first columns of both exports of leases.
func listLeaseColumns() []string {
	return []string{"state", "scope", "holder", "node", "epoch", "since", "waiting", "by", "link"}
}

func toHeldLeasesExport(rows []*overview.Held) export {
	e := export{Name: "leases", Columns: append(listLeaseColumns(), "shared", "ordinal", "operation", "epoch_text")}
	for _, h := range rows {
		l := h.Lease
		row := []any{string(h.State), h.Of.Name, l.Holder.String(), l.Node, l.Epoch.Short(),
			l.AcquiredAt.UTC().Format(time.RFC3339), len(h.Of.Queue), l.Origin.By, l.Origin.Link, l.IsShared()}
		e.Rows = append(e.Rows, appendLastCells(row, *l))
	}
	return e
}

// endedBatchRows is how many ended leases an export has in memory.
const endedBatchRows = 2000

// exportEndedLeases returns all ended leases that match the filter, newest first. The first columns are
// those of the export of held leases, but the epoch is in full.
func (d *Dashboard) exportEndedLeases(r *request) (view, error) {
	columns := append(listLeaseColumns(), "ended", "end_reason", "result", "exit_code", "waited_seconds", "sent_writes", "rejected_writes", "shared",
		"ordinal", "operation", "epoch_text")
	q, err := d.parseEndedLeasesQuery(r, r.Value("q"))
	if err != nil {
		return view{}, err
	}
	q.Page = page.Request{Limit: endedBatchRows, Count: page.CountNone}
	isDone := false
	return r.streamExport(export{Name: "ended-leases", Columns: columns}, func(ctx context.Context) (rows [][]any, _ error) {
		if isDone {
			return nil, nil
		}
		found, err := d.Operator.Leases(ctx, r.User, q)
		for _, row := range found.Rows {
			rows = append(rows, toEndedExportRow(row.Lease))
		}
		q.Page.Token = found.Next
		isDone = found.Next == ""
		return rows, err
	})
}

func toEndedExportRow(l lease.Lease) []any {
	row := []any{
		stateEnded, l.Scope.String(), l.Holder.String(), l.Node, l.Epoch.String(), l.AcquiredAt.UTC().Format(time.RFC3339), "",
		l.Origin.By, l.Origin.Link, l.EndedAt.UTC().Format(time.RFC3339), string(l.ShownEndReason()),
	}
	for _, cell := range formatJobCells(l) {
		row = append(row, cell)
	}
	return appendLastCells(append(row, l.IsShared()), l)
}

// appendLastCells adds the ordinal and the operation of l, which can be empty, and its epoch as text. A spreadsheet
// rounds a number to 15 digits.
func appendLastCells(row []any, l lease.Lease) []any {
	return append(row, formatOrdinalCell(l), string(l.Operation()), "epoch "+l.Epoch.String())
}

func formatOrdinalCell(l lease.Lease) string {
	if l.Ordinal == 0 {
		return ""
	}
	return strconv.FormatUint(l.Ordinal, 10)
}

// formatJobCells returns the five cells that describe the job. A number that is unknown stays empty, so that
// no sum takes it for 0.
func formatJobCells(l lease.Lease) []string {
	if !l.HasJob() {
		return make([]string, 5)
	}
	result := l.JobResult()
	status := lease.JobResult{Status: result.Status}.String()
	exitCode, sent := "", ""
	if result.ExitCode != 0 {
		exitCode = strconv.Itoa(result.ExitCode)
	}
	if l.SentWrites().Known {
		sent = l.SentWrites().String()
	}
	waited := strconv.FormatFloat(l.Waited().Seconds(), 'f', 3, 64)
	return []string{status, exitCode, waited, sent, strconv.FormatUint(l.RejectedWrites(), 10)}
}
