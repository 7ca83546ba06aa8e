package proxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// Looks for the outcome of an Unknown effect. The pauses between them double,
// from a sixteenth of the probe's window: four are inside it, where only what is
// found counts, three behind it, the last one after eight windows.
const (
	looks       = 7
	firstPause  = 16 // the window's part, one in so many
	atOnce      = 4  // looks at all providers
	lookTimeout = 30 * time.Second
	mostAnswer  = 16 << 20 // bytes; of a longer answer nothing is read
)

// inquiry finds out what became of an effect whose answer is missing, by the
// probe of its route and with its caller's credentials. They stay in memory, so
// it does not outlive the process.
type inquiry struct {
	p        *Proxy
	upstream *upstream
	effect   effect.Effect // as the attempt left it
	ended    boottime.Instant
	op       route.Operation
	target   *url.URL
	host     string
	header   http.Header
	asked    map[route.Place]string // what the request had
	resource resource
	changed  atomic.Bool // something else was at the resource, or was put there, since the attempt
}

// probed reports whether the sidecar looks for the outcome of this attempt. It does not if people
// decide, or if the caller's signature is for one request.
func (s *send) probed() bool {
	op := s.call.op
	return len(op.Probe.Answers) > 0 && op.Safety != effect.ManualOnly && !s.call.upstream.signs(s.asked.Header, s.asked.URL.RawQuery)
}

// inquire begins the inquiry into an attempt, where one can be made. It reads
// the body, which must be open.
func (s *send) inquire(target *url.URL, header http.Header) {
	op := s.call.op
	if !s.probed() {
		return
	}
	q := &inquiry{p: s.p, upstream: s.call.upstream, op: op, host: s.call.host(), asked: map[route.Place]string{}}
	q.note(message{header: header, query: target.RawQuery, body: s.content.look})
	path, ok := op.Probe.Path.Fill(q.inPath)
	if !ok {
		return
	}
	query := ""
	if op.Probe.SameQuery {
		query = target.RawQuery
	}
	look, err := q.upstream.provider.Routes.Match(cmp.Or(op.Probe.Method, http.MethodGet), path, query)
	if err != nil || look.Fenced() {
		s.p.cfg.Log.Warn("the probe is not a free read, so a person has to find out the outcome", zap.String("provider", s.life.Effect.Provider),
			zap.String("operation", op.Name), zap.Error(err))
		return
	}
	q.target, q.header = s.call.at(path, query), q.credentials(header)
	q.resource = resource{q.upstream, path}
	q.begin(s.life.Effect.ID)
}

// note keeps what the probe will need to know of the request.
func (q *inquiry) note(m message) {
	for _, place := range q.op.Probe.Needs() {
		value, there, err := m.value(place)
		if place.Of == route.OfPath {
			value, there = q.op.Segments[place.Name]
			value, err = url.PathUnescape(value)
		}
		if there && err == nil {
			q.asked[place] = value
		}
	}
}

func (q *inquiry) value(at route.Place) (string, bool) {
	v, ok := q.asked[at]
	return v, ok
}

// inPath escapes what goes into a path. What the path had before keeps its
// slashes as they were.
func (q *inquiry) inPath(at route.Place) (string, bool) {
	if at.Of == route.OfPath {
		v, ok := q.op.Segments[at.Name]
		return v, ok
	}
	v, ok := q.value(at)
	return url.PathEscape(v), ok && v != ""
}

// credentials is the caller's header without what belongs to its request alone.
func (q *inquiry) credentials(from http.Header) http.Header {
	h := endToEnd(from)
	for name := range h {
		if strings.HasPrefix(name, "If-") || strings.HasPrefix(name, "Content-") || name == "Range" || name == "Accept-Encoding" || name == HeaderKey ||
			strings.EqualFold(name, q.op.Token.Header) {
			delete(h, name)
		}
	}
	h.Set("Accept", "application/json, */*;q=0.5")
	h.Set("Cache-Control", "no-cache") // a cached answer may be older than the request
	for name, t := range q.op.Probe.Headers {
		if v, ok := t.Fill(q.value); ok {
			h.Set(name, v)
		}
	}
	return h
}

// begin looks until the outcome is proven, the effect is not as it was left any
// more, or there is no hope.
func (q *inquiry) begin(id string) {
	e, ok := q.p.cfg.Journal.Get(id)
	if !ok || e.State != effect.Unknown {
		return
	}
	q.effect, q.ended = e, q.p.cfg.Clock.Boot()
	stop := q.p.watched.watch(q.resource, &q.changed)
	q.p.inquiries.Go(func() {
		defer stop()
		pause := q.op.Probe.Window / firstPause
		for range looks {
			if clock.Wait(q.p.asking, q.p.cfg.Clock, pause) != nil {
				return
			}
			if now, _ := q.p.cfg.Journal.Get(id); now.State != effect.Unknown || now.Repeats != e.Repeats || q.settles() {
				return
			}
			pause *= 2
		}
	})
}

// settles looks once, and settles the effect where the table says that this
// proves its outcome.
func (q *inquiry) settles() bool {
	select {
	case q.p.lookers <- struct{}{}:
		defer func() { <-q.p.lookers }()
	case <-q.p.asking.Done():
		return true
	}
	// By boottime: a wall clock that is set must not end the window.
	asked := q.effect.SettledAt.Add(q.p.cfg.Clock.Boot().Sub(q.ended))
	seen, err := q.look()
	if seen == effect.Differs {
		q.changed.Store(true)
	} else if seen == effect.Absent && q.changed.Load() { // it may have been there, and be gone
		seen = effect.Differs
	}
	r := effect.Again(q.effect, q.op.Terms(), effect.Probe{Seen: seen, Asked: asked}, q.p.cfg.Clock.Now())
	fields := []zap.Field{
		zap.Stringer("scope", q.effect.Scope), zap.String("node", q.p.cfg.Node), zap.Stringer("epoch", q.effect.Epoch), zap.String("effect", q.effect.ID),
		zap.String("operation", q.op.Name), zap.String("seen", string(seen)), zap.String("state", string(r.Settle)),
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

func (q *inquiry) look() (effect.Sight, error) {
	ctx, cancel := context.WithTimeout(q.p.asking, lookTimeout)
	defer cancel()
	req := (&http.Request{
		Method: cmp.Or(q.op.Probe.Method, http.MethodGet), URL: q.target, Host: q.host, Header: q.header.Clone(),
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
	}).WithContext(ctx)
	resp, err := q.upstream.reads().RoundTrip(req)
	if err != nil {
		return effect.Unclear, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, mostAnswer+1))
	if err != nil {
		return effect.Unclear, err
	}
	if len(text) > mostAnswer {
		return effect.Unclear, errors.New("the answer is too long")
	}
	answer := message{header: resp.Header, body: func() io.Reader { return bytes.NewReader(text) }}
	broken := false
	seen := q.op.Probe.Read(route.Reply{Status: resp.StatusCode, Value: func(at route.Place) (string, bool) {
		v, there, err := answer.value(at)
		broken = broken || err != nil
		return v, there
	}}, q.value)
	if broken { // what is not there for want of a readable text is not absent
		return effect.Unclear, errors.New("the answer cannot be read")
	}
	return seen, nil
}
