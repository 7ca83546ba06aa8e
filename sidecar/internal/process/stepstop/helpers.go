//go:build linux

package stepstop

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file has the sidecar's side of the helpers of jobs.

const (
	// reportTimeout is how long one search waits for a helper. The next search takes a late report.
	reportTimeout = time.Second
	// reconnectTimeout is how long the helpers may take to find a new process of the sidecar.
	reconnectTimeout = 10 * time.Second
)

// unseenStep stands for a step whose helper has not begun the stop. The node stores it, so a restart loses no stop.
var unseenStep = node.Survivor{IsOfStep: true, IsOfHelper: true}

type helpers struct {
	clock       clock.Clock
	connectedBy boottime.Instant // from then on, a helper without a connection is dead

	mu    sync.Mutex
	byJob map[jobKey]*jobHelpers
}

type jobHelpers struct {
	// turn lets one helper search at a time, so that it knows whom the others have signalled.
	turn   sync.Mutex
	byHold map[ownership.Key]*helperConn
}

// helperConn is the connection of a helper for one hold.
type helperConn struct {
	orders  chan order
	reports chan report
	ended   <-chan struct{}
	end     context.CancelFunc
	found   []Sighting // by its last report
}

func newHelpers(c clock.Clock) *helpers {
	return &helpers{clock: c, connectedBy: c.Boot().Add(reconnectTimeout), byJob: map[jobKey]*jobHelpers{}}
}

// ServeHelper passes the searches of a hold to its helper, in place of an earlier connection. It blocks until the
// stream has failed or was replaced, or ctx is done.
func (s *Stopper) ServeHelper(ctx context.Context, held node.Held, stream *jobnet.Stream) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	context.AfterFunc(ctx, func() { stream.Close() })
	conn := &helperConn{orders: make(chan order), reports: make(chan report), ended: ctx.Done(), end: end}
	job := jobKey{held.UID, held.Job}
	s.helpers.addConn(job, held.Term.Key, conn)
	defer s.helpers.removeConn(job, held.Term.Key, conn)

	if stream.Send(HelperResponse{IsNeeded: true}) == nil {
		conn.passOrders(stream)
	}
}

func (h *helpers) addConn(job jobKey, hold ownership.Key, conn *helperConn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byJob[job] == nil {
		h.byJob[job] = &jobHelpers{byHold: map[ownership.Key]*helperConn{}}
	}
	byHold := h.byJob[job].byHold
	if earlier := byHold[hold]; earlier != nil {
		conn.found = earlier.found
		earlier.end()
	}
	byHold[hold] = conn
}

func (h *helpers) removeConn(job jobKey, hold ownership.Key, conn *helperConn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ofJob := h.byJob[job]
	if ofJob == nil || ofJob.byHold[hold] != conn {
		return
	}
	delete(ofJob.byHold, hold)
	if len(ofJob.byHold) == 0 {
		delete(h.byJob, job)
	}
}

// findConn returns nil for a hold whose helper is not connected.
func (h *helpers) findConn(job jobKey, hold ownership.Key) (*jobHelpers, *helperConn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ofJob := h.byJob[job]
	if ofJob == nil {
		return nil, nil
	}
	return ofJob, ofJob.byHold[hold]
}

// passOrders blocks until the connection ends. It takes no order while a report is outstanding.
func (c *helperConn) passOrders(stream *jobnet.Stream) {
	for {
		var r report
		select {
		case o := <-c.orders:
			if stream.Send(o) != nil || stream.Receive(&r) != nil {
				return
			}
		case <-c.ended:
			return
		}
		select {
		case c.reports <- r:
		case <-c.ended:
			return
		}
	}
}

// searchInJob returns the processes that only the helpers of a job can stop. While the helper of the hold is silent, its
// last report counts. Once it is dead, nobody can see them, and nothing waits for them.
func (h *helpers) searchInJob(hold ownership.Key, search node.StepSearch, signalled []Sighting) []node.Survivor {
	begins := search.Begins || slices.Contains(search.Known, unseenStep)
	left := slices.DeleteFunc(slices.Clone(search.Known), func(s node.Survivor) bool { return !s.IsOfHelper || s == unseenStep })
	if !begins && len(left) == 0 {
		return nil
	}
	job, conn := h.findConn(jobKey{search.UID, search.Job}, hold)
	if conn == nil && !h.clock.Boot().Before(h.connectedBy) {
		return nil
	}
	if conn != nil {
		o := order{Begins: begins, MayKill: search.MayKill, IsRootWatched: search.IsRootWatched, Signalled: signalled}
		if r, hasReported := h.askInTurn(job, conn, o); hasReported {
			left = toSurvivors(r.Found)
			begins = begins && !r.HasBegun
		}
	}
	if begins {
		return append(left, unseenStep)
	}
	return left
}

// askInTurn returns a report with the processes of all helpers of the job, so that each hold waits for all of them.
func (h *helpers) askInTurn(job *jobHelpers, conn *helperConn, o order) (_ report, hasReported bool) {
	job.turn.Lock()
	defer job.turn.Unlock()
	o.Signalled = slices.Concat(o.Signalled, h.listFound(job))
	r, hasReported := conn.sendOrder(h.clock, o)
	if !hasReported {
		return report{}, false
	}
	h.mu.Lock()
	conn.found = r.Found
	h.mu.Unlock()
	r.Found = appendNew(r.Found, h.listFound(job))
	return r, true
}

// listFound returns what the helpers of a job have last reported.
func (h *helpers) listFound(job *jobHelpers) (all []Sighting) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for conn := range maps.Values(job.byHold) {
		all = appendNew(all, conn.found)
	}
	slices.SortFunc(all, func(a, b Sighting) int { return a.PID - b.PID }) // the node stores each change of the order
	return all
}

func appendNew(all, more []Sighting) []Sighting {
	for _, s := range more {
		if !slices.ContainsFunc(all, s.isSameProcess) {
			all = append(all, s)
		}
	}
	return all
}

// sendOrder returns the report on this order, or the late one on an earlier order.
func (c *helperConn) sendOrder(clk clock.Clock, o order) (_ report, hasReported bool) {
	timeout := clk.NewTimer(reportTimeout)
	defer timeout.Stop()
	for {
		select {
		case c.orders <- o:
		case r := <-c.reports:
			return r, true
		case <-c.ended:
			return report{}, false
		case <-timeout.C():
			return report{}, false
		}
	}
}

func toSurvivors(found []Sighting) (all []node.Survivor) {
	for _, s := range found {
		all = append(all, node.Survivor{PID: s.PID, StartTime: s.StartTime, Name: safetext.Visible(s.Name), IsOfStep: true, IsOfHelper: true})
	}
	return all
}
