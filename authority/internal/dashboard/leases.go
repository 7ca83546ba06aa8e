package dashboard

import (
	"cmp"
	"html/template"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/picture"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// leaseData is one lease, with a page of its writes.
type leaseData struct {
	operator.LeaseHistory
	Rows  []lease.Evidence
	Pager pager

	// Forecast is that of its scope. It is zero if the lease has ended.
	Forecast forecast.Scope
}

func (d *Dashboard) showLeasePage(r *request) (view, error) {
	history, err := d.Operator.LeaseHistory(r.Context(), r.User, r.Value("id"))
	if err != nil {
		return view{}, err
	}
	data := leaseData{LeaseHistory: history}
	if history.Lease.State != lease.Ended {
		if data.Forecast, err = d.Operator.ScopeForecast(r.Context(), r.User, history.Lease.Scope); err != nil {
			return view{}, err
		}
	}
	data.Rows, data.Pager = r.paginateRows(history.Effects)
	return view{Template: "lease", Nav: "leases", Shape: fixedShape, Data: data}, nil
}

// IsSilent reports whether the node of the holder has stopped renewing the lease.
func (d leaseData) IsSilent() bool { return d.Forecast.LossOf(d.Lease.ID) != nil }

// Rejected returns the number of stale writes.
func (d leaseData) Rejected() int { return int(d.Lease.RejectedWrites()) }

// SentNothing reports whether the node has counted the writes of the job, and found none.
func (d leaseData) SentNothing() bool { return d.Lease.SentWrites() == lease.WriteCount{Known: true} }

// Unlisted returns how many sent writes are missing at least. The list can also have writes that were never sent.
func (d leaseData) Unlisted() int { return max(int(d.Lease.SentWrites().N)-len(d.Effects), 0) }

const shownChains = 8

type waitingData struct {
	Rows    []*overview.Scope
	Pager   pager
	Waiting int // requests in all rows of the list
	Stuck   int // scopes that open only when somebody acts
	Window  picture.Window
	Chains  []overview.Chain
	Lost    overview.Losses
}

func (d *Dashboard) showWaitingPage(r *request) (view, error) {
	q, err := r.parseSearch()
	if err != nil {
		return view{}, err
	}
	rows := filterRows(r.Board.Queues, func(s *overview.Scope) bool {
		return q.matchesAny(s.Name) || slices.ContainsFunc(s.Queue, func(w *waitqueue.Waiter) bool { return q.MatchesWaiter(w, s.Scope) })
	})
	r.sortByRequestedColumn(rows, map[string]func(a, b *overview.Scope) int{
		"waiting": func(a, b *overview.Scope) int { return cmp.Compare(len(b.Queue), len(a.Queue)) },
		"longest": func(a, b *overview.Scope) int { return a.Oldest.Compare(b.Oldest) },
	})
	data := waitingData{
		Waiting: overview.WaitingFor(rows),
		Stuck:   len(filterRows(rows, func(s *overview.Scope) bool { return s.State.NeedsOperator() })),
		Window:  picture.Last(r.Board.Now, time.Hour),
		Chains:  r.Board.Chains(shownChains),
		Lost:    d.Overview.Losses(r.Context(), r.User),
	}
	data.Rows, data.Pager = r.paginateRows(rows)
	return view{Template: "waiting", Nav: "waiting", Shape: fixedShape, Data: data}, nil
}

// Arrivals draws a queue as steps, one for each request, from its arrival until now. Of a long
// queue it draws every few.
func (d waitingData) Arrivals(s *overview.Scope) template.HTML {
	const height, most = 20, 20
	const minWidth = 1.5 // percent of a narrow column, so that a job that has just arrived is visible
	arrivals := make([]time.Time, len(s.Queue))
	for i, w := range s.Queue {
		arrivals[i] = w.FirstAskedAt()
	}
	slices.SortFunc(arrivals, time.Time.Compare)
	steps := min(len(arrivals), most)
	step, c := min(height/steps, 5), d.Window.Lane(24)
	for i := range steps {
		c.Box("queue", min(d.Window.X(arrivals[i*len(arrivals)/steps]), 100-minWidth), 100, height/2-(i+1)*step, step)
	}
	return c.HTML()
}

// Share draws the time that was lost at one scope, beside the most that was lost at any.
func (d waitingData) Share(l overview.Loss) template.HTML {
	return picture.New(20).Box("wait", 0, 100*float64(l.Total)/float64(max(d.Lost.Scopes[0].Total, 1)), -4, 8).HTML()
}
