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

// Limits of the probes for the outcome of an Unknown effect. The pauses between them double, from a
// sixteenth of the probe's window. Four probes are inside the window, where only a found result
// counts. Three follow it, the last one after eight windows. A busy probeQueue delays them.
const (
	maxProbes         = 7
	firstPauseDivisor = 16 // the first pause is the window divided by this
	probeTimeout      = 30 * time.Second
	maxResponseSize   = 16 << 20 // bytes; a longer response is not inspected
)

// prober finds the outcome of an effect without a response. It uses the probe of the route and the
// credentials of the caller. They stay in memory, so a restart ends the probing.
type prober struct {
	p             *Proxy
	upstream      *upstream
	effect        effect.Effect // as the attempt left it
	ended         boottime.Instant
	op            route.Operation
	target        *url.URL
	host          string
	header        http.Header
	requestValues map[route.Place]string // what the request had
	resource      resource
	changed       atomic.Bool   // something else was at the resource, or was put there, since the attempt
	stopWatching  func()        // ends the updates of changed
	probes        int           // how many probes were sent
	pause         time.Duration // before the next one
}

// shouldProbe is false if no decision depends on the outcome, if an operator must decide, or if the caller's
// signature is valid for one request only.
func (s *mutation) shouldProbe() bool {
	if !s.life.IsOutcomeNeeded() {
		return false
	}
	op := s.call.op
	if len(op.Probe.Answers) == 0 || op.Safety == effect.ManualOnly {
		return false
	}
	return !s.call.upstream.isSignedRequest(s.outgoing.Header, s.outgoing.URL.RawQuery)
}

// startProbing does nothing if the attempt cannot be probed. It reads the body, which must be open.
func (s *mutation) startProbing(target *url.URL, header http.Header) {
	op := s.call.op
	q := &prober{p: s.p, upstream: s.call.upstream, op: op, host: s.call.hostHeader(), requestValues: map[route.Place]string{}}
	q.saveRequestValues(message{header: header, query: target.RawQuery, body: s.content.inspectReader})
	path, ok := op.Probe.Path.Fill(q.escapedPathValue)
	if !ok {
		return
	}
	query := ""
	if op.Probe.SameQuery {
		query = target.RawQuery
	}
	probeOp, err := q.upstream.provider.Routes.Match(cmp.Or(op.Probe.Method, http.MethodGet), path, query)
	if err != nil || probeOp.Fenced() {
		s.p.cfg.Log.Warn("the probe is not a free read, so an operator has to find out the outcome",
			zap.String("provider", s.life.Effect.Provider), zap.String("operation", op.Name), zap.Error(err))
		return
	}
	q.target = s.call.providerURL(path, query)
	q.header = q.buildProbeHeaders(header)
	q.resource = resource{q.upstream.url, path}
	q.enqueueProbes(s.life.Effect.ID)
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

func (q *prober) requestValue(at route.Place) (string, bool) {
	v, ok := q.requestValues[at]
	return v, ok
}

// escapedPathValue escapes a value for the path of the probe. A segment of the original path keeps
// its slashes.
func (q *prober) escapedPathValue(at route.Place) (string, bool) {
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
func (q *prober) enqueueProbes(id string) {
	e, ok := q.p.cfg.Journal.Get(id)
	if !ok || e.State != effect.Unknown {
		return
	}
	q.effect = e
	q.ended = q.p.cfg.Clock.Boot()
	q.pause = q.op.Probe.Window / firstPauseDivisor
	q.stopWatching = q.p.watched.watch(q.resource, &q.changed)
	isQueued := q.p.probes.tryAdd(q.p.stopCtx, q, q.pause)
	if isQueued {
		return
	}
	q.stopProbing()
	q.p.metrics.unprobed.Inc()
	q.p.cfg.Log.Warn("too many effects wait for a probe, so an operator has to find out the outcome of this one",
		zap.Stringer("scope", e.Scope), zap.String("node", q.p.cfg.Node), zap.Stringer("epoch", e.Epoch), zap.String("effect", e.ID),
		zap.String("provider", e.Provider), zap.String("operation", e.Operation), zap.Int("limit", maxProbedEffects))
}

func (q *prober) isObsolete() bool {
	now, _ := q.p.cfg.Journal.Get(q.effect.ID)
	return now.State != effect.Unknown || now.Repeats != q.effect.Repeats
}

func (q *prober) probeOnce() (pause time.Duration, again bool) {
	settled := q.probeAndSettle()
	q.probes++
	q.pause *= 2
	return q.pause, !settled && q.probes < maxProbes
}

func (q *prober) stopProbing() { q.stopWatching() }

// probeAndSettle probes once, and settles the effect if effect.Again accepts the result as proof.
// It reports whether it did.
func (q *prober) probeAndSettle() bool {
	// Measure the elapsed time by boottime, so that a step of the wall clock cannot end the window.
	asked := q.effect.SettledAt.Add(q.p.cfg.Clock.Boot().Sub(q.ended))
	seen, err := q.sendProbe()
	if seen == effect.Differs {
		q.changed.Store(true)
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
		Method: cmp.Or(q.op.Probe.Method, http.MethodGet), URL: q.target, Host: q.host, Header: q.header.Clone(),
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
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
	responseValue := func(at route.Place) (string, bool) {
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
	at map[resource]map[*atomic.Bool]struct{}
}

// resource names its provider by the URL, because each table has an upstream of its own for that.
type resource struct {
	providerURL string
	path        string
}

// watch sets changed when a mutation of the resource succeeds, until stop is called.
func (w *changeTracker) watch(r resource, changed *atomic.Bool) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.at == nil {
		w.at = map[resource]map[*atomic.Bool]struct{}{}
	}
	if w.at[r] == nil {
		w.at[r] = map[*atomic.Bool]struct{}{}
	}
	w.at[r][changed] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.at[r], changed)
		if len(w.at[r]) == 0 {
			delete(w.at, r)
		}
	}
}

// markChanged notes that a call has succeeded.
func (w *changeTracker) markChanged(c call) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for changed := range w.at[resource{c.upstream.url, c.path}] {
		changed.Store(true)
	}
}
