package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/picture"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

type scopesData struct {
	Rows  []operator.ListedScope
	Pager pager
}

// readScopePattern returns the field q as a scope or a pattern. Any other text stands for the names that contain it.
func (r *request) readScopePattern() string {
	text := r.Value("q")
	_, err := scope.Parse(text)
	if err == nil || text == "" || strings.Contains(text, "*") {
		return text
	}
	return "*" + text + "*"
}

func (d *Dashboard) showScopesPage(r *request) (view, error) {
	if r.wantsExport() {
		return d.exportScopes(r)
	}
	found, err := d.Operator.Scopes(r.Context(), r.User, r.readScopePattern(), r.storePageRequest())
	if err != nil {
		return view{}, err
	}
	return view{Template: "scopes", Nav: "scopes", Data: scopesData{Rows: found.Rows, Pager: r.newStorePager(found)}}, nil
}

// LeaseOfListed returns the lease of the only holder of a listed scope. It is nil if the Board, which may be
// a moment older than the list, has another holder.
func (r *request) LeaseOfListed(s operator.ListedScope) *lease.Lease {
	l := r.Board.Scope(s.Scope).OnlyLease()
	if l == nil || !slices.Contains(s.Holders, l.Holder) {
		return nil
	}
	return l
}

// exportScopes returns the rows of all pages.
func (d *Dashboard) exportScopes(r *request) (view, error) {
	all, err := d.Operator.NewScopeExport(r.Context(), r.User, r.readScopePattern())
	if err != nil {
		return view{}, err
	}
	e := export{Name: "scopes", Columns: []string{
		"scope", "state", "holders", "waiting", "last_granted_at", "shared", "other_states",
		"last_success", "last_success_ordinal", "last_success_operation", "last_success_at", "ran_since", "ran_since_result", "status",
	}}
	return r.streamExport(e, func(ctx context.Context) (rows [][]any, _ error) {
		scopes, err := all.Next(ctx)
		for _, s := range scopes {
			rows = append(rows, toScopeExportRow(s))
		}
		return rows, err
	})
}

func toScopeExportRow(s operator.ListedScope) []any {
	holders := []string{}
	for _, h := range s.Holders {
		holders = append(holders, h.String())
	}
	lastGranted := ""
	if !s.LastGranted.IsZero() {
		lastGranted = s.LastGranted.UTC().Format(time.RFC3339)
	}
	otherStates := []string{}
	for _, state := range s.OtherStates {
		otherStates = append(otherStates, string(state))
	}
	row := []any{s.Scope.String(), string(s.State), holders, s.Waiting, lastGranted, s.IsShared, otherStates}
	return slices.Concat(row, toLastWorkCells(s.LastWork), []any{string(s.State)})
}

func toLastWorkCells(w operator.LastWork) []any {
	success := []any{"", "", "", ""}
	if l := w.LastSuccess; l != nil {
		success = []any{l.Holder.String(), formatOrdinalCell(*l), string(l.Operation()), l.EndedAt.UTC().Format(time.RFC3339)}
	}
	if l := w.RanSince; l != nil {
		return append(success, l.Holder.String(), l.JobResult().String())
	}
	return append(success, "", "")
}

// How many rows of each kind the page of a scope shows.
const (
	shownHolders      = 20
	shownWaiters      = 15
	shownPast         = 10
	shownCalls        = 3
	shownReservations = 3
)

// scopeData is one scope as it is now. The pages of the scope, of its jobs and of decisions about
// it share it.
type scopeData struct {
	operator.Situation
	Holders []liveLease
	Calls   operator.Calls // of the only holder, or of the last one if its command was killed
	Window  picture.Window

	Live      operator.LastWork // only on the page of the scope
	Reopening operator.Preview  // of a closed scope that the user may reopen

	r *request
}

// liveLease is a lease that has not ended.
type liveLease struct {
	lease.Lease
	Word overview.State
	Host *overview.Node // nil: a user holds it, or the session has ended
	// EndsBy is when the lease ends if it is not renewed again.
	EndsBy time.Time
}

func (d *Dashboard) loadScopeData(r *request, text string) (*scopeData, error) {
	s, err := d.Operator.Situation(r.Context(), r.User, text)
	if err != nil {
		return nil, err
	}
	now := d.Operator.StoreNow()
	data := &scopeData{Situation: s, r: r}
	for _, l := range s.Held {
		h := liveLease{Lease: l, Host: r.Board.NodeOf(l.Session), EndsBy: s.Rules.ForecastEnd(s.Policy, l, s.Sessions[l.Session])}
		h.Word = overview.StateOf(l, h.Host, s.Usual, now)
		data.Holders = append(data.Holders, h)
	}
	data.Window = picture.Before(now, data.timelineStart(now))
	return data, nil
}

// timelineStart is the first time that the pictures should show.
func (s *scopeData) timelineStart(now time.Time) time.Time {
	times := []time.Time{now}
	for _, l := range s.Held {
		times = append(times, l.AcquiredAt)
	}
	for _, w := range s.Waiters() {
		times = append(times, w.FirstAskedAt())
	}
	if len(s.Past) > 0 && (len(s.Held) == 0 || s.Closure != nil) {
		times = append(times, s.Past[0].AcquiredAt)
	}
	since := slices.MinFunc(times, time.Time.Compare)
	return since.Add(-now.Sub(since) / 2) // with some of what was before
}

func (d *Dashboard) showScopePage(r *request) (view, error) {
	if r.Value("at") != "" {
		return d.showScopeAtPage(r)
	}
	return d.showPresentScope(r)
}

// isScopeUnknown reports whether an error says that this site has no record of a scope that the user reads.
func isScopeUnknown(err error) bool {
	other, ok := errors.AsType[*domain.RefusedError](err)
	return errors.Is(err, coordinator.ErrNotFound) || ok && other.Reason == domain.OtherSite
}

func (d *Dashboard) showPresentScope(r *request) (view, error) {
	s, err := d.loadScopeData(r, r.Value("s"))
	if isScopeUnknown(err) {
		similar, err := d.findMatches(r, r.Value("s"))
		return view{Template: "find", Status: http.StatusNotFound, Data: similar}, err
	}
	if err != nil {
		return view{}, err
	}
	if s.Live, err = d.Operator.ReadLastWork(r.Context(), r.User, s.Record); err != nil {
		return view{}, err
	}
	if s.Closure != nil {
		return d.showClosedScope(r, s)
	}
	if h := s.Only(); h != nil {
		s.Calls, err = d.Operator.CallsOf(r.Context(), h.Lease)
	}
	return view{Template: "scope", Nav: "leases", Shape: fixedShape, Data: s}, err
}

func (d *Dashboard) showClosedScope(r *request, s *scopeData) (_ view, err error) {
	c := s.Closure
	if len(c.Calls) > 0 {
		if s.Calls, err = d.Operator.CallsOf(r.Context(), c.Last); err != nil {
			return view{}, err
		}
	}
	if r.User.MayOn(s.Role(), s.Scope.String()) == nil {
		s.Reopening, err = d.Operator.PreviewReopen(r.Context(), r.User, []operator.Closure{*c})
	}
	shape := fmt.Sprint(c.Record.Epoch, c.Cause, len(c.Calls), c.Unreported(), c.Present.ID, c.Checklist().IsFinal, c.Verdict.Step)
	nav := "blocked"
	if c.Cause == operator.CauseResetting {
		nav = "leases"
	}
	return view{Template: "scope-closed", Nav: nav, Shape: shape, Data: s}, err
}

// LastCalls returns the latest calls of Calls that got a response.
func (s *scopeData) LastCalls() []effect.Effect { return firstN(s.Calls.Answered, shownCalls) }

// Questions returns the effects whose outcome the form asks for.
func (s *scopeData) Questions() []lease.Evidence {
	needed := s.Closure.Checklist().NeedOutcome
	return filterRows(s.Closure.Calls, func(e lease.Evidence) bool { return slices.Contains(needed, e.Effect.ID) })
}

// Destinations returns where the raw connections with an unknown outcome have led.
func (s *scopeData) Destinations() []operator.Destination {
	connections := filterRows(s.Closure.ProviderCalls(), isRawConnection)
	return operator.GroupByDestination(lease.UnresolvedEffects(connections))
}

// Writes returns the other calls with an unknown outcome.
func (s *scopeData) Writes() []lease.Evidence {
	return slices.DeleteFunc(s.Closure.ProviderCalls(), isRawConnection)
}

// isRawConnection reports whether e is a connection of which only the destination is known.
func isRawConnection(e lease.Evidence) bool {
	verb, _, _ := strings.Cut(e.Effect.Operation, " ")
	return verb == effect.ConnectOperation && !e.Effect.HasUnansweredWrite()
}

// HasOnlyProxiedWrites reports whether each unknown write is known to have gone through the HTTP proxy, which
// adds the fencing token. Only the proxy records a status, or a missing response.
func (s *scopeData) HasOnlyProxiedWrites() bool {
	return !slices.ContainsFunc(s.Closure.ProviderCalls(), func(e lease.Evidence) bool {
		return e.Effect.Status == 0 && e.Effect.UnknownCause != effect.CauseNoResponse
	})
}

// Only returns the holder of a scope that has exactly one, or nil.
func (s *scopeData) Only() *liveLease {
	if len(s.Holders) != 1 {
		return nil
	}
	return &s.Holders[0]
}

// Keep returns the keep of a scope whose other holders, if it has any, are shared. Otherwise it returns nil.
func (s *scopeData) Keep() *liveLease {
	at := slices.IndexFunc(s.Held, lease.Lease.IsKeep)
	if at < 0 || len(s.Held) > 1 && !s.IsShared() {
		return nil
	}
	return &s.Holders[at]
}

// NeedsSecondOperator reports whether a force release needs a second operator.
func (s *scopeData) NeedsSecondOperator() bool { return s.Policy.ForceReleasePeople > 1 }

// Role returns what a user needs to reopen the scope.
func (s *scopeData) Role() access.Role {
	if s.Record.State == lease.Quarantined {
		return access.Admin
	}
	return access.ForceRelease
}

// Shown returns the holders that get a line.
func (s *scopeData) Shown() []liveLease { return firstN(s.Holders, shownHolders) }

// Notes returns the reservations that are in force, or begin first.
func (s *scopeData) Notes() []reservation.Reservation {
	return firstN(s.Reservations, shownReservations)
}

// Former returns the former holders that get a line.
func (s *scopeData) Former() []lease.Lease { return firstN(s.Past, shownPast) }

// Next returns the first request that no other scope has parked, or nil. Only a dry run can tell whether it is granted.
func (s *scopeData) Next() *waitqueue.Waiter {
	if at := slices.IndexFunc(s.Queue, func(w waitqueue.Waiter) bool { return w.Parked == "" || w.ParkedBy == s.Scope }); at >= 0 {
		return &s.Queue[at]
	}
	return nil
}

// queueRow is a request with its position in the queue of one scope.
type queueRow struct {
	waitqueue.Waiter
	Forecast  forecast.Job
	Position  int
	Passed    []string          // holders that came earlier, have a lower priority, and are now behind it
	PassUntil time.Time         // zero unless it is a set that others may pass now
	Others    []*overview.Scope // that it needs too, and that the user may read
	Hidden    int               // that the user may not
}

// Waiters returns the requests that get a line.
func (s *scopeData) Waiters() []queueRow {
	out := make([]queueRow, min(len(s.Queue), shownWaiters))
	for i := range out {
		out[i] = s.buildQueueRow(i)
	}
	return out
}

func (s *scopeData) buildQueueRow(at int) queueRow {
	q := queueRow{Waiter: s.Queue[at], Position: at + 1, Forecast: s.Forecast.Job(s.Queue[at])}
	if q.LetsPass(s.Scope, s.r.Board.Now) {
		q.PassUntil = q.Waiter.PassUntil(s.Scope)
	}
	for _, behind := range s.Queue[at+1:] {
		if behind.Placed().Before(q.Placed()) && behind.Priority < q.Priority {
			q.Passed = append(q.Passed, behind.Holder.ID)
		}
	}
	for _, other := range q.Scopes() {
		switch {
		case other == s.Scope:
		case s.r.User.Reads(other):
			q.Others = append(q.Others, s.r.Board.Scope(other))
		default:
			q.Hidden++
		}
	}
	return q
}

// HasEarlierPosition reports whether the position of the request counts from well before its arrival. No record
// says whether that is from an earlier wait of its job, or from a request that it replaced.
func (q queueRow) HasEarlierPosition() bool { return q.EnqueuedAt.Sub(q.Placed()) >= time.Second }

// Lane draws the former holders, and h if it is not nil.
func (s *scopeData) Lane(h *liveLease) template.HTML {
	w, c := s.Window, s.Window.Lane(34)
	var posts []time.Time
	for _, l := range s.Past {
		if len(s.Holders) <= 1 && w.Shows(l.AcquiredAt, l.EndedAt) {
			c.Bar("past", w.X(l.AcquiredAt), w.X(l.EndedAt), formatShortHolder(l.Holder, l.Node))
			posts = append(posts, l.AcquiredAt)
		}
	}
	if s.Closure != nil {
		c.Box("bad", w.X(s.Closure.Since), 100, -2, 4)
	}
	if h != nil {
		c.Bar("held", w.X(h.AcquiredAt), 100, formatShortHolder(h.Holder, h.Node))
		posts = append(posts, h.AcquiredAt)
		if usual := h.AcquiredAt.Add(s.Usual.Median); s.Usual.Known() && !h.IsKeep() && usual.Before(w.Now) {
			c.Box("warn", w.X(usual), 100, 12, 4)
		}
	}
	for _, at := range posts {
		if at.After(w.From) {
			c.Post(w.X(at))
		}
	}
	return c.HTML()
}

// WaitLane draws a request that waits since then.
func (s *scopeData) WaitLane(since time.Time) template.HTML {
	return s.Window.Lane(34).Box("wait", s.Window.X(since), 100, -5, 10).HTML()
}

// scopeAtData is a scope at a time that the user has chosen.
type scopeAtData struct {
	operator.PastScope
	Window picture.Window
}

// showScopeAtPage falls back to the present if the time is wrong.
func (d *Dashboard) showScopeAtPage(r *request) (view, error) {
	var data scopeAtData
	at, err := r.parseTimeField("at", timetext.Last)
	if err == nil {
		data.PastScope, err = d.Operator.ScopeAt(r.Context(), r.User, r.Value("s"), at)
	}
	if err == nil {
		data.Window = data.chooseWindow(d.Operator.StoreNow())
		return view{Template: "scope-at", Nav: "leases", Data: data}, nil
	}
	if input.IsError(err) {
		r.Problem = describeError(err)
	} else if !isScopeUnknown(err) {
		return view{}, err
	}
	v, err := d.showPresentScope(r)
	v.Status, v.Shape = cmp.Or(v.Status, http.StatusBadRequest), ""
	return v, err
}

// chooseWindow returns a window with the starts and ends of all that gets a line.
func (s scopeAtData) chooseWindow(now time.Time) picture.Window {
	var times []time.Time
	for _, l := range s.ShownHolders() {
		times = append(times, l.AcquiredAt, cmp.Or(l.EndedAt, now))
	}
	for _, w := range s.ShownQueue() {
		times = append(times, w.FirstAskedAt(), cmp.Or(w.EndedAt, now))
	}
	return picture.Around(s.At, times)
}

// ShownHolders returns the holders that get a line.
func (s scopeAtData) ShownHolders() []lease.Lease { return firstN(s.Holders, pageRows) }

// ShownQueue returns the requests that get a line.
func (s scopeAtData) ShownQueue() []waitqueue.Waiter { return firstN(s.Queue, pageRows) }

// HolderLane draws a lease from its grant to its end.
func (s scopeAtData) HolderLane(l lease.Lease, now time.Time) template.HTML {
	return s.Window.Lane(34).Bar("held", s.Window.X(l.AcquiredAt), s.Window.X(cmp.Or(l.EndedAt, now)), formatShortHolder(l.Holder, l.Node)).HTML()
}

// WaitLane draws a request from its arrival until it left the queue.
func (s scopeAtData) WaitLane(w waitqueue.Waiter, now time.Time) template.HTML {
	return s.Window.Lane(34).Box("wait", s.Window.X(w.FirstAskedAt()), s.Window.X(cmp.Or(w.EndedAt, now)), -5, 10).HTML()
}

// scopeAtURL returns the page of a scope at the grant of a lease.
func scopeAtURL(l lease.Lease) template.URL {
	return pageURL("/scope", "s", l.Scope, "at", l.AcquiredAt.UTC().Format(time.RFC3339Nano))
}
