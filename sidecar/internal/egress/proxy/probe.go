package proxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Limits of the probes for the outcome of an Unknown effect.
const (
	maxProbes       = 7
	probesInWindow  = 3 // only a found result counts for these
	probeTimeout    = 30 * time.Second
	maxResponseSize = 16 << 20 // bytes; a longer response is not inspected
)

// probeOffset returns how long after the end of an attempt its probe with this index is due: after 1/16, 3/16
// and 7/16 of the window, at its end, and after 2, 4 and 8 windows. A busy probeQueue delays them.
func probeOffset(window time.Duration, index int) time.Duration {
	if index < probesInWindow {
		return window / 16 * (2<<index - 1)
	}
	return window << (index - probesInWindow)
}

// prober finds the outcome of an effect without a response. It uses the probe of the route and the
// credentials of the caller. Those stay in memory, so only a prober without any outlasts a restart.
type prober struct {
	p        *Proxy
	upstream *upstream
	// effect is as the attempt has left it.
	effect effect.Effect
	ended  boottime.Instant
	op     route.Operation
	target *url.URL
	host   string
	header http.Header
	// requestValues has the values that the request had.
	requestValues map[route.Location]string
	resource      resource
	// changed is true if something else was at the resource, or was put there, since the attempt.
	changed atomic.Bool
	// stopWatching ends the updates of changed.
	stopWatching func()
	// probes is the index of the next probe.
	probes int

	saving sync.Mutex
	// saved is nil if the prober ends with this process.
	saved *savedProbe
}

// planProbe records whether an attempt that is about to end in this state will be probed, and reports that.
func (s *mutation) planProbe(state effect.State) (isScheduled bool) {
	op := s.call.op
	mayEndUnknown := state == effect.Unknown || s.life.Effect.Repeats > 0 // a failed retry leaves the former attempt
	hasProbe := len(op.Probe.Answers) > 0 && op.Safety != effect.ManualOnly
	if !mayEndUnknown || !hasProbe {
		return false
	}
	isScheduled = s.shouldProbe()
	plan := effect.ProbePlan{State: effect.ProbeSkipped}
	if isScheduled && s.p.probes.hasRoom() {
		plan = effect.ProbePlan{State: effect.ProbeScheduled, DueAt: s.p.cfg.Clock.Now().Add(op.Probe.Window)}
	}
	s.p.cfg.Journal.SetProbePlan(s.life.Effect, plan)
	return isScheduled
}

// shouldProbe is false if no decision depends on the outcome, or if the caller's signature is valid for one
// request only.
func (s *mutation) shouldProbe() bool {
	return s.life.IsOutcomeNeeded() && !s.call.upstream.isSignedRequest(s.outgoing.Header, s.outgoing.URL.RawQuery)
}

// startProbing reads the body, which must be open.
func (s *mutation) startProbing(request *http.Request) {
	e, ok := s.p.cfg.Journal.Get(s.life.Effect.ID)
	if !ok || e.State != effect.Unknown || e.Repeats != s.life.Effect.Repeats {
		return
	}
	q := newProber(s.p, s.call, e)
	q.saveRequestValues(message{header: request.Header, query: request.URL.RawQuery, body: s.content.inspectReader})
	q.header = q.buildProbeHeaders(request.Header)
	if !q.setTarget(s.call, request.URL.RawQuery) {
		s.p.skipProbe(e)
		return
	}
	q.saved = q.buildSavedProbe(s.call, request)
	q.enqueueProbes()
}

func newProber(p *Proxy, c call, e effect.Effect) *prober {
	return &prober{
		p:             p,
		upstream:      c.upstream,
		effect:        e,
		ended:         p.cfg.Clock.Boot(),
		op:            c.op,
		host:          c.hostHeader(),
		requestValues: map[route.Location]string{},
	}
}

// skipProbe takes back the plan for a probe that cannot be sent.
func (p *Proxy) skipProbe(e effect.Effect) {
	p.cfg.Journal.SetProbePlan(e, effect.ProbePlan{State: effect.ProbeSkipped})
	p.cfg.Journal.SaveProbe(e, "")
}

// setTarget returns false if the request lacks a value for the path, or the probe would be no free read.
func (q *prober) setTarget(c call, requestQuery string) bool {
	path, ok := q.op.Probe.Path.Fill(q.escapedPathValue)
	if !ok {
		return false
	}
	query := ""
	if q.op.Probe.SameQuery {
		query = requestQuery
	}
	probeOp, err := q.upstream.provider.Routes.Match(cmp.Or(q.op.Probe.Method, http.MethodGet), path, query)
	if err != nil || probeOp.Fenced() {
		q.p.cfg.Log.Warn("the probe is not a free read, so an operator has to find out the outcome",
			zap.String("provider", q.effect.Provider), zap.String("operation", q.op.Name), zap.Error(err))
		return false
	}
	q.target = c.providerURL(path, query)
	q.resource = resource{q.upstream.url, path}
	return true
}

// saveRequestValues keeps what the probe will need to know of the request.
func (q *prober) saveRequestValues(m message) {
	for _, place := range q.op.Probe.Needs() {
		value, found, err := m.valueAt(place)
		if place.Of == route.OfPath {
			value, found = q.op.Segments[place.Name]
			value, err = url.PathUnescape(value)
		}
		if found && err == nil {
			q.requestValues[place] = value
		}
	}
}

func (q *prober) requestValue(at route.Location) (string, bool) {
	v, ok := q.requestValues[at]
	return v, ok
}

// escapedPathValue escapes a value for the path of the probe. A segment of the original path keeps
// its slashes.
func (q *prober) escapedPathValue(at route.Location) (string, bool) {
	if at.Of == route.OfPath {
		v, ok := q.op.Segments[at.Name]
		return v, ok
	}
	v, ok := q.requestValue(at)
	return url.PathEscape(v), ok && v != ""
}

// buildProbeHeaders keeps the caller's credentials, and drops the headers that belong to the
// original request alone.
func (q *prober) buildProbeHeaders(from http.Header) http.Header {
	h := copyEndToEndHeaders(from)
	for name := range h {
		if q.isOnlyForOriginalRequest(name) {
			delete(h, name)
		}
	}
	h.Set("Accept", "application/json, */*;q=0.5")
	h.Set("Cache-Control", "no-cache") // a cached response may be older than the request
	for name, t := range q.op.Probe.Headers {
		if v, ok := t.Fill(q.requestValue); ok {
			h.Set(name, v)
		}
	}
	return h
}

// isOnlyForOriginalRequest reports whether a header is about the content, the conditions or the idempotency
// key of the request, and so would be wrong in a probe.
func (q *prober) isOnlyForOriginalRequest(name string) bool {
	switch name {
	case "Range", "Accept-Encoding", HeaderKey:
		return true
	}
	return strings.HasPrefix(name, "If-") || strings.HasPrefix(name, "Content-") || strings.EqualFold(name, q.op.Token.Header)
}

// enqueueProbes has the effect probed in the background until its outcome is proven, it changes, or
// maxProbes is reached.
func (q *prober) enqueueProbes() {
	e := q.effect
	q.stopWatching = q.p.watched.watchResource(q)
	q.saveProbe()
	isQueued := q.p.probes.tryAdd(q.p.stopCtx, q, q.pauseUntilNextProbe())
	if isQueued {
		return
	}
	q.stopProbing()
	q.p.skipProbe(e)
	q.p.metrics.unprobed.Inc()
	q.p.cfg.Log.Warn("too many effects wait for a probe, so an operator has to find out the outcome of this one",
		zap.Stringer("scope", e.Scope), zap.String("node", q.p.cfg.Node), zap.Stringer("epoch", e.Epoch), zap.String("effect", e.ID),
		zap.String("provider", e.Provider), zap.String("operation", e.MaskedOperation()), zap.Int("limit", maxProbedEffects))
}

func (q *prober) isObsolete() bool {
	now, _ := q.p.cfg.Journal.Get(q.effect.ID)
	return now.State != effect.Unknown || now.Repeats != q.effect.Repeats
}

func (q *prober) probeOnce() (pause time.Duration, again bool) {
	settled := q.probeAndSettle()
	q.probes++
	return q.pauseUntilNextProbe(), !settled && q.probes < maxProbes
}

// pauseUntilNextProbe counts from the end of the attempt, so that a slow probe does not move the later ones.
func (q *prober) pauseUntilNextProbe() time.Duration {
	due := q.ended.Add(probeOffset(q.op.Probe.Window, q.probes))
	return max(due.Sub(q.p.cfg.Clock.Boot()), 0)
}

func (q *prober) stopProbing() {
	q.stopWatching()
	q.p.cfg.Journal.SaveProbe(q.effect, "")
}

// markChanged keeps later probes from taking a missing result as proof, also those of the next sidecar.
func (q *prober) markChanged() {
	if !q.changed.Swap(true) {
		q.saveProbe()
	}
}

// probeAndSettle probes once, and settles the effect if effect.Again accepts the result as proof.
// It reports whether it did.
func (q *prober) probeAndSettle() bool {
	// Measure the elapsed time by boottime, so that a step of the wall clock cannot end the window.
	asked := q.effect.SettledAt.Add(q.p.cfg.Clock.Boot().Sub(q.ended))
	seen, err := q.sendProbe()
	if seen == effect.Differs {
		q.markChanged()
	} else if seen == effect.Absent && q.changed.Load() { // a later change may have removed the result
		seen = effect.Differs
	}
	r := effect.Again(q.effect, q.op.Terms(), effect.Probe{Seen: seen, Asked: asked}, q.p.cfg.Clock.Now())
	fields := []zap.Field{
		zap.Stringer("scope", q.effect.Scope), zap.String("node", q.p.cfg.Node), zap.Stringer("epoch", q.effect.Epoch),
		zap.String("effect", q.effect.ID), zap.String("operation", q.op.Name),
		zap.String("seen", string(seen)), zap.String("state", string(r.Settle)),
	}
	if err != nil {
		fields = append(fields, zap.String("cause", egress.Cause(err)))
	}
	q.p.cfg.Log.Info("looked for the outcome of an effect", fields...)
	if r.Settle == "" {
		return false
	}
	q.p.cfg.Journal.Prove(q.effect, r.Settle, "the sidecar looked at the provider: "+r.Why)
	q.p.metrics.proven.WithLabelValues(string(r.Settle)).Inc()
	return true
}

func (q *prober) sendProbe() (effect.Sight, error) {
	ctx, cancel := context.WithTimeout(q.p.stopCtx, probeTimeout)
	defer cancel()
	req := (&http.Request{
		Method:     cmp.Or(q.op.Probe.Method, http.MethodGet),
		URL:        q.target,
		Host:       q.host,
		Header:     q.header.Clone(),
		Proto:      "HTTP/1.1",
		ProtoMajor: 1,
		ProtoMinor: 1,
	}).WithContext(ctx)
	conn, resp, err := q.upstream.roundTripRead(ownership.NewKey(), req, nil) // it has the login of its write
	if err != nil {
		return effect.Unclear, err
	}
	defer conn.close()
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseSize+1))
	if err != nil {
		return effect.Unclear, err
	}
	if len(text) > maxResponseSize {
		return effect.Unclear, errors.New("the response is too long")
	}
	response := message{header: resp.Header, body: func() io.Reader { return bytes.NewReader(text) }}
	isUnreadable := false
	responseValue := func(at route.Location) (string, bool) {
		value, found, err := response.valueAt(at)
		if err != nil {
			isUnreadable = true
		}
		return value, found
	}
	seen := q.op.Probe.Read(route.Reply{Status: resp.StatusCode, Value: responseValue}, q.requestValue)
	if isUnreadable { // an unreadable response does not prove absence
		return effect.Unclear, errors.New("the response cannot be read")
	}
	return seen, nil
}

// Limits of the probes of all providers together.
const (
	maxProbedEffects    = 1024                   // the most effects that wait for a probe, or have one running
	maxConcurrentProbes = 4                      // the most probes that run at a time
	minProbeInterval    = 100 * time.Millisecond // between the starts of two probes
)

// probeTask is the search for the outcome of one effect.
type probeTask interface {
	// isObsolete reports whether the effect needs no probe any more.
	isObsolete() bool
	// probeOnce returns the pause until the next probe, or false if none follows.
	probeOnce() (pause time.Duration, again bool)
	// stopProbing is called once, unless the proxy stops first.
	stopProbing()
}

// probeQueue starts the probes that are due, the earliest first, within the limits above. An effect that
// waits has no goroutine. Use newProbeQueue.
type probeQueue struct {
	clock      clock.Clock
	slots      chan struct{} // one element for each running probe
	changed    chan struct{} // wakes the dispatcher
	goroutines sync.WaitGroup

	mu          sync.Mutex
	waiting     []scheduledProbe // ordered by due
	tasks       int              // waiting or running
	dispatching bool
}

type scheduledProbe struct {
	task probeTask
	due  time.Duration // by clock.Mono
}

func newProbeQueue(c clock.Clock) *probeQueue {
	return &probeQueue{clock: c, slots: make(chan struct{}, maxConcurrentProbes), changed: make(chan struct{}, 1)}
}

func (q *probeQueue) hasRoom() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.tasks < maxProbedEffects
}

// tryAdd schedules the first probe of a task. It returns false if the queue is full. No probe starts after
// ctx has ended, and all calls must pass the same ctx.
func (q *probeQueue) tryAdd(ctx context.Context, task probeTask, pause time.Duration) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.tasks >= maxProbedEffects {
		return false
	}
	q.tasks++
	q.scheduleLocked(task, pause)
	if !q.dispatching {
		q.dispatching = true
		q.goroutines.Go(func() { q.dispatchProbes(ctx) })
	}
	return true
}

// awaitStop blocks until the context of tryAdd has ended and no probe runs. No tryAdd may run beside it.
func (q *probeQueue) awaitStop() { q.goroutines.Wait() }

func (q *probeQueue) scheduleLocked(task probeTask, pause time.Duration) {
	due := q.clock.Mono() + pause
	at := len(q.waiting)
	for at > 0 && q.waiting[at-1].due > due {
		at--
	}
	q.waiting = slices.Insert(q.waiting, at, scheduledProbe{task, due})
	select {
	case q.changed <- struct{}{}:
	default:
	}
}

// dispatchProbes runs until ctx ends.
func (q *probeQueue) dispatchProbes(ctx context.Context) {
	for ctx.Err() == nil {
		task := q.awaitDueTask(ctx)
		if task == nil {
			return
		}
		if task.isObsolete() {
			q.removeTask(task)
			continue
		}
		select {
		case q.slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		q.goroutines.Go(func() { q.runProbe(task) })
		_ = clock.Wait(ctx, q.clock, minProbeInterval) // the loop checks ctx
	}
}

// awaitDueTask returns nil if ctx ends first.
func (q *probeQueue) awaitDueTask(ctx context.Context) probeTask {
	for ctx.Err() == nil {
		task, pause := q.takeDueTask()
		if task != nil {
			return task
		}
		q.awaitChange(ctx, pause)
	}
	return nil
}

// takeDueTask returns a task, or the time until one is due. That is 0 if none waits.
func (q *probeQueue) takeDueTask() (probeTask, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		return nil, 0
	}
	first := q.waiting[0]
	if pause := first.due - q.clock.Mono(); pause > 0 {
		return nil, pause
	}
	q.waiting = slices.Delete(q.waiting, 0, 1)
	return first.task, 0
}

// awaitChange blocks until a probe is scheduled, ctx ends or the timeout passes. A timeout of 0 never does.
func (q *probeQueue) awaitChange(ctx context.Context, timeout time.Duration) {
	var expired <-chan time.Time
	if timeout > 0 {
		timer := q.clock.NewTimer(timeout)
		defer timer.Stop()
		expired = timer.C()
	}
	select {
	case <-expired:
	case <-q.changed:
	case <-ctx.Done():
	}
}

func (q *probeQueue) runProbe(task probeTask) {
	pause, again := task.probeOnce()
	<-q.slots
	if !again {
		q.removeTask(task)
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.scheduleLocked(task, pause)
}

func (q *probeQueue) removeTask(task probeTask) {
	q.mu.Lock()
	q.tasks--
	q.mu.Unlock()
	task.stopProbing()
}

// changeTracker tracks the addresses that are being probed. After a later change of such an address, a probe
// cannot prove that a request did nothing: the change may have undone it.
type changeTracker struct {
	mu sync.Mutex
	at map[resource]map[*prober]struct{}
}

// resource names its provider by the URL, because each table has an upstream of its own for that.
type resource struct {
	providerURL string
	path        string
}

// watchResource tells q when a mutation of its resource succeeds, until stop is called.
func (w *changeTracker) watchResource(q *prober) (stop func()) {
	r := q.resource
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.at == nil {
		w.at = map[resource]map[*prober]struct{}{}
	}
	if w.at[r] == nil {
		w.at[r] = map[*prober]struct{}{}
	}
	w.at[r][q] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.at[r], q)
		if len(w.at[r]) == 0 {
			delete(w.at, r)
		}
	}
}

// markChanged notes that a call has succeeded.
func (w *changeTracker) markChanged(c call) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for q := range w.at[resource{c.upstream.url, c.path}] {
		q.markChanged()
	}
}
