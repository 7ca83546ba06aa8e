package dashboard

import (
	"cmp"
	"encoding/csv"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/plaintext"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ended is the state of the filter that lists former leases.
const ended = "ended"

type leasesData struct {
	Kind, State, Waited choice

	Rows    []*overview.Held
	Ended   []lease.Lease // instead of Rows
	Usual   map[scope.Scope]coordinator.Usual
	Pager   pager
	Overdue int
	Similar *overview.Scope // to a search without a match
}

func (d *Dashboard) leases(r *request) (view, error) {
	q, err := r.search()
	if err != nil {
		return view{}, err
	}
	data := leasesData{
		Kind:   choose(r, "Kind", "kind", append([]scope.Kind{"all"}, scope.Kinds()...)...),
		Waited: choose(r, "Waiting", "waiting", "any", "somebody"),
		State: choose(r, "State", "state", "all", overview.Owned, overview.Overdue, overview.Silent, overview.Uncertain, overview.Flapping,
			overview.Draining, overview.Cleaning, overview.Claimed, ended),
	}
	v := view{Template: "leases", Nav: "leases", Shape: steady, Data: &data}
	if data.State.Chosen == ended {
		v.Shape = "" // counting them is too much work to repeat at every change
		return v, d.endedLeases(r, &data)
	}
	rows := keep(r.Board.Leases, func(h *overview.Held) bool { return data.admits(h, q, r.Value("node")) })
	sortBy(r, rows, leaseColumns())
	if r.Value("as") == "csv" {
		return view{File: &file{Type: "text/csv; charset=utf-8", Name: "leases.csv", Write: func(w io.Writer) error { return writeLeases(w, rows) }}}, nil
	}
	data.Overdue = len(keep(rows, func(h *overview.Held) bool { return h.State == overview.Overdue }))
	if data.Rows, data.Pager = cut(r, rows); len(rows) == 0 {
		data.Similar = similar(r.Board, q)
	}
	data.Usual, err = d.Overview.Usual(r.Context(), data.Rows)
	return v, err
}

// endedLeases asks the store, which takes a search with * for a pattern of scopes.
func (d *Dashboard) endedLeases(r *request, data *leasesData) error {
	q := operator.LeaseQuery{State: ended, Node: r.Value("node"), Search: strings.Trim(r.Value("q"), "*"), Page: r.stored()}
	if _, err := scope.ParsePattern(r.Value("q")); err == nil {
		q.Scope, q.Search = r.Value("q"), ""
	}
	found, err := d.People.Leases(r.Context(), r.Person, q)
	for _, row := range found.Rows {
		data.Ended = append(data.Ended, row.Lease)
	}
	data.Pager = storedPager(r, found)
	return err
}

func (f leasesData) admits(h *overview.Held, q search, node string) bool {
	l := h.Lease
	return f.Kind.admits(string(l.Scope.Kind())) && f.State.admits(string(h.State)) && (f.Waited.all() || len(h.Of.Queue) > 0) &&
		(node == "" || l.Node == node) && (q == "" || q.finds(h.Of.Name, l.Node, l.ID) || q.findsHolder(l.Holder, l.Origin))
}

func (s search) findsHolder(h lease.Holder, o lease.Origin) bool {
	return s.finds(h.String(), holderName(h), o.By, o.Link)
}

func leaseColumns() map[string]func(a, b *overview.Held) int {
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

func writeLeases(w io.Writer, rows []*overview.Held) error {
	records := [][]string{{"state", "scope", "holder", "node", "epoch", "since", "waiting", "by", "link"}}
	for _, h := range rows {
		l := h.Lease
		record := []string{string(h.State), h.Of.Name, l.Holder.String(), l.Node, l.Epoch.Short(),
			l.AcquiredAt.UTC().Format(time.RFC3339), strconv.Itoa(len(h.Of.Queue)), l.Origin.By, l.Origin.Link}
		for i, text := range record {
			record[i] = cell(text)
		}
		records = append(records, record)
	}
	if _, err := io.WriteString(w, "\uFEFF"); err != nil { // without the mark, Excel does not read UTF-8
		return err
	}
	return csv.NewWriter(w).WriteAll(records)
}

// cell keeps a spreadsheet from running a text as a formula (OWASP, "CSV Injection").
func cell(text string) string {
	text = plaintext.Visible(text)
	if text != "" && slices.Contains([]byte("=+-@"), text[0]) {
		return "'" + text
	}
	return text
}
