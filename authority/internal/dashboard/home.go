package dashboard

import (
	"cmp"
	"html/template"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/monitor/doctor"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// homeRows limits each list of the first page: timed blocks, decisions and reservations.
const homeRows = 6

// maxCaseNames is how many scopes, devices or hosts one case names.
const maxCaseNames = 10

// How many holders and waiting jobs the row of a busy scope names.
const (
	maxHoldersInRow = 5
	maxJobsInRow    = 2
)

type homeData struct {
	Cases        []caseView
	Waiting      int // because of the cases
	TimedBlocks  []*overview.Scope
	Busy         []busyRow
	Decided      []auditRow
	Reservations []reservation.Reservation
}

// busyRow is a scope with its first holders and its first waiting jobs.
type busyRow struct {
	overview.BusyScope
	FirstHeld []*overview.Held
	FirstJobs []forecast.Job
	Forecast  forecast.Scope
}

func newBusyRow(s overview.BusyScope) busyRow {
	row := busyRow{BusyScope: s, Forecast: s.Forecast()}
	row.FirstHeld = firstN(slices.SortedFunc(slices.Values(s.Held), (*overview.Held).Compare), maxHoldersInRow)
	for _, w := range firstN(s.Jobs, maxJobsInRow) {
		row.FirstJobs = append(row.FirstJobs, row.Forecast.Job(*w))
	}
	return row
}

func (d *Dashboard) showHomePage(r *request) (view, error) {
	data := buildHomeData(r.Board)
	decided, err := d.decisions.getOrLoad(r.Board.Now, r.User, func() ([]auditRow, error) { return d.loadHomeDecisions(r) })
	data.Decided = decided
	return view{Template: "home", Nav: "home", Shape: fixedShape, Data: data}, err
}

func buildHomeData(b *overview.Board) homeData {
	data := homeData{
		Cases:        buildCaseViews(b.Cases),
		TimedBlocks:  firstN(b.Reopening, homeRows),
		Reservations: firstN(b.Reservations, homeRows),
	}
	var waitedFor []*overview.Scope
	for _, c := range b.Cases {
		waitedFor = append(waitedFor, c.Scopes...)
	}
	data.Waiting = overview.WaitingFor(waitedFor)
	for _, s := range b.Activity.Busy {
		data.Busy = append(data.Busy, newBusyRow(s))
	}
	return data
}

// Failing returns the checks of the doctor that need somebody now.
func (f frame) Failing() []doctor.Result {
	return slices.DeleteFunc(slices.Clone(f.Health.Checks), func(c doctor.Result) bool { return c.Severity < doctor.Critical })
}

// ReplicaWarnings returns the check of the replicas if one is silent. It follows the cases, because the others serve.
func (f frame) ReplicaWarnings() []doctor.Result {
	return slices.DeleteFunc(slices.Clone(f.Health.Checks), func(c doctor.Result) bool {
		return c.ID != doctor.ReplicasCheck || c.Severity != doctor.Warning
	})
}

// Needs counts the items of the home page that need attention.
func (f frame) Needs() int {
	checks := len(f.Failing()) + len(f.ReplicaWarnings())
	if f.Board == nil {
		return checks
	}
	return len(f.Board.Cases) + checks
}

// Passing counts the checks that have found nothing.
func (f frame) Passing() int {
	return len(filterRows(f.Health.Checks, func(c doctor.Result) bool { return c.Severity == doctor.OK }))
}

// WorstFirst returns all checks.
func (f frame) WorstFirst() []doctor.Result {
	return slices.SortedStableFunc(slices.Values(f.Health.Checks), func(a, b doctor.Result) int { return cmp.Compare(b.Severity, a.Severity) })
}

func (d *Dashboard) showHealthPage(r *request) (view, error) {
	if r.Value("run") == "" {
		return view{Template: "authority", Shape: fixedShape}, nil
	}
	_, err := d.Doctor.Fresh(r.Context(), r.User)
	return view{Redirect: "/authority"}, err
}

// Page returns the page on which a user takes the next step.
func (e caseView) Page() template.URL {
	isAboutNodes := e.Kind == overview.UnwellNodes || e.Kind == overview.FaultyNodes
	switch {
	case e.Kind == overview.UnknownKeys:
		return "/calls?state=unknown#keys"
	case isAboutNodes && len(e.Nodes) == 1:
		return pageURL("/node", "n", e.Nodes[0].Name, "t", e.Nodes[0].Tenant())
	case isAboutNodes:
		return "/nodes"
	case len(e.Scopes) == 1:
		return scopePageURL(e.Scopes[0].Name)
	case e.Kind == overview.DeadHosts || e.Kind == overview.FailingResets:
		return "/devices"
	case e.Kind == overview.SlowHolders:
		return "/waiting"
	}
	return "/blocked"
}

// ShowsForecast reports whether the case is about a block or a silent node, whose end a forecast gives.
func (e caseView) ShowsForecast() bool {
	return e.Kind == overview.ClosedScopes || e.Kind == overview.UnwellNodes && e.State == overview.Silent
}

// FirstScopes returns the scopes that the case names.
func (e caseView) FirstScopes() []*overview.Scope { return firstN(e.Scopes, maxCaseNames) }

// DeviceNames lists the first devices among the scopes of the case. It is empty if there is none.
func (e caseView) DeviceNames() string {
	var names []string
	for _, s := range e.Scopes {
		if s.Scope.Kind() == scope.Device {
			names = append(names, s.Name)
		}
	}
	return safetext.JoinFirst(names, maxCaseNames, ", ")
}

// HostNames lists the first dead hosts.
func (e caseView) HostNames() string { return safetext.JoinFirst(e.Hosts, maxCaseNames, ", ") }
