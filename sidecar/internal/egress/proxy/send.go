package proxy

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// send is one started effect. It runs on the goroutine of its caller's handler, which stays until
// the outcome is known.
type send struct {
	p       *Proxy
	call    call
	life    *egress.RunningEffect
	token   string // the authority's, for a provider that believes no other
	content *body
	came    *http.Request // as the caller sent it

	asked   *http.Request  // as it was sent
	kept    *keptBody      // nil unless a rule looks into the answer
	resp    *http.Response // the answer that is still to be delivered
	link    *link          // nil for a gRPC call
	conn    *fenced
	begun   bool            // a gRPC call or a tunnel: the caller has the head of the answer
	ctx     context.Context // of the attempt, with its limit
	cancel  context.CancelFunc
	stream  bool   // a gRPC call or a tunnel
	lasts   func() // takes the limit off a stream
	tie     *egress.GuardedConn
	refused *gate.Refusal // the third check's
	state   effect.State
	attempt effect.Attempt
}

// run makes the only attempt, and answers. The attempt continues when the caller disconnects. Only
// its time limit or the end of the proxy cancels it (FC-64).
func (s *send) run(w http.ResponseWriter, r *http.Request) {
	s.stream = isRPC(r) || upgrades(r)
	s.ctx = s.limit()
	req := s.request(r)
	s.asked = req
	defer s.followUp(req)
	switch {
	case isRPC(r):
		s.attempt = s.converse(w, req)
	case upgrades(r):
		s.ask(req, r)
		s.attempt = s.tunnel(w, req)
	default:
		s.attempt = s.try(req)
	}
	if s.resp == nil || final(s.resp) {
		s.settle()
	}
	if s.resp == nil {
		if s.finish(false); !s.begun {
			s.p.failed(w, r, s)
		}
		return
	}
	err := s.deliver(w, r)
	if s.finish(err == nil); err != nil {
		panic(http.ErrAbortHandler) // the caller must see that the answer is not whole
	}
}

// followUp begins the inquiry into an unknown outcome, for which the caller does not wait, and
// frees the body.
func (s *send) followUp(req *http.Request) {
	if s.state != effect.Unknown {
		s.content.close()
		return
	}
	s.p.calls.Go(func() {
		defer s.content.close()
		s.inquire(req.URL, req.Header)
	})
}

// settle records what became of the attempt.
func (s *send) settle() {
	s.judge()
	state, reason := effect.Outcome(s.attempt)
	status := s.attempt.Status
	if s.attempt.TurnedAway() {
		status = 0 // it is no outcome that a key could stand for
	}
	if state == effect.Unknown && s.call.op.Harmless {
		state, reason, status = effect.Failed, "abandoned, because it leaves nothing that others use: "+reason, 0
	}
	s.state = s.life.End(state, reason, status, zap.Int("status", s.attempt.Status))
	s.conclude()
}

// limit bounds the attempt by CallLimit: as a whole, or, where the answer may go on
// for as long as the hold, until whoever makes it calls s.lasts.
func (s *send) limit() context.Context {
	if !s.stream {
		ctx, cancel := context.WithTimeout(s.p.ending, s.p.cfg.CallLimit)
		s.cancel = cancel
		return ctx
	}
	ctx, cancel := context.WithCancelCause(s.p.ending)
	begun := make(chan struct{})
	s.lasts = sync.OnceFunc(func() { close(begun) })
	s.cancel = func() { cancel(nil) }
	go func() {
		timer := s.p.cfg.Clock.NewTimer(s.p.cfg.CallLimit)
		defer timer.Stop()
		select {
		case <-timer.C():
			cancel(context.DeadlineExceeded)
		case <-begun:
		case <-ctx.Done():
		}
	}()
	return ctx
}

// cause is why an attempt broke off; some of net/http's errors do not say that its
// time was over.
func cause(ctx context.Context, err error) string {
	if why := context.Cause(ctx); errors.Is(why, context.DeadlineExceeded) {
		err = why
	}
	return egress.Cause(err)
}

// request is what goes out.
func (s *send) request(r *http.Request) *http.Request {
	var header http.Header
	if s.call.upstream.signs(r.Header, r.URL.RawQuery) {
		header = unchanged(r.Header)
	} else {
		header = outgoing(r.Header, s.life.Permit.Term(), s.life.Effect.ID, s.call.op.Token)
		if s.token != "" {
			header.Set(HeaderSignature, s.token)
		}
	}
	req := s.call.request(s.ctx, r, s.call.legible(header, r.URL.RawQuery))
	req.Body, req.ContentLength = s.content.reader(), s.content.size
	return req
}

// fence ends the attempt's connection with the hold.
func (s *send) fence(conn *fenced) {
	s.conn = conn
	s.tie = egress.DeadlineGuard{Gate: s.p.cfg.Gate, Clock: s.p.cfg.Clock, Switch: s.p.cfg.Standstill}.Guard(s.life.Permit, conn.cut)
}

// try dials, binds the connection to the permit and sends once.
func (s *send) try(req *http.Request) effect.Attempt {
	l, err := s.call.upstream.get(s.ctx, s.call.op.Safety)
	if err != nil {
		return effect.Attempt{Sent: effect.NotSent, Cause: egress.Cause(err)}
	}
	s.link = l
	l.conn.begin(s.life.Permit)
	s.fence(l.conn)
	resp, err := l.client.RoundTrip(req, func() {
		if !s.stream { // else there is more to come
			s.tie.UnwatchWhenAcked(l.conn.raw)
		}
	})
	if err != nil {
		var written int64
		if written, s.refused = l.conn.verdict(); written == 0 {
			return effect.Attempt{Sent: effect.NotSent, Cause: cause(s.ctx, err)}
		}
		return effect.Attempt{Sent: effect.Partly, Cause: cause(s.ctx, err)}
	}
	s.resp = resp
	s.keepBody()
	return s.call.answered(resp.StatusCode)
}

// deliver forwards the answer. It reads it to its end also if the caller has disconnected (FC-64).
func (s *send) deliver(w http.ResponseWriter, r *http.Request) error {
	defer s.resp.Body.Close()
	s.p.head(w, r, s.call, s.resp)
	h := w.Header()
	h.Set(HeaderEffect, cmp.Or(s.life.First, &s.life.Effect).ID)
	if why := s.life.Permit.Check(); why != nil {
		h.Set(HeaderOwnership, string(why.Code)) // it was lost while the provider worked
	}
	defer s.p.patient(w, s.life.Permit.Key())()
	w.WriteHeader(s.resp.StatusCode)
	return s.p.pass(egress.IgnoreWriteErrors(flusher{w}), h, s.resp)
}

// failed answers for an attempt that has no answer.
func (p *Proxy) failed(w http.ResponseWriter, r *http.Request, s *send) {
	why := &gate.Refusal{Term: s.life.Permit.Term(), Code: gate.CodeOutcomeUnknown,
		Detail: "the request was sent and not answered (" + s.attempt.Cause + "); check the service before you retry" + s.findOut()}
	if s.attempt.Sent == effect.NotSent {
		why.Code, why.Detail = gate.CodeProviderUnreachable, "nothing was sent to "+s.call.upstream.provider.place()+": "+s.attempt.Cause+egress.Advice(s.attempt.Cause)
		if s.refused != nil {
			why = s.refused
		}
	}
	why.Effect = s.life.Effect.ID
	p.effects.Metrics.Refused.WithLabelValues(string(why.Code)).Inc()
	p.answer(w, r, why)
}

// cutHere is why this proxy ended an answer; "" when it did not: then the provider did,
// and the status stands.
func (s *send) cutHere() string {
	if why := s.life.Permit.CheckRunning(); why != nil {
		return why.Detail
	}
	if err := s.ctx.Err(); err != nil {
		return cause(s.ctx, err)
	}
	return ""
}

// finish gives the connection and the permit back, once.
func (s *send) finish(whole bool) {
	if s.state == "" { // the answer went on until now
		if why := s.cutHere(); why != "" && !whole {
			s.attempt = effect.Attempt{Sent: effect.Partly, Cause: "cut in the middle of the answer: " + why}
		}
		s.settle()
	}
	if s.tie != nil {
		s.tie.Release()
	}
	if whole {
		s.call.upstream.idle.putFenced(s.link, s.p.cfg.Gate, s.life.Permit.Key())
	} else if s.conn != nil {
		s.conn.cut()
	}
	s.cancel()
	s.life.Done()
}

// until runs f at the cut of a hold, but not when stop has returned: what belongs
// to a request must not be touched after it.
func (p *Proxy) until(key ownership.Key, f func()) (stop func()) {
	var mu sync.Mutex
	over := false
	uncut := p.cfg.Gate.OnCut(key, func() {
		mu.Lock()
		defer mu.Unlock()
		if !over {
			f()
		}
	})
	return func() {
		uncut()
		mu.Lock()
		defer mu.Unlock()
		over = true
	}
}

// farewell is how long a caller has to read the rest of an answer after the cut.
const farewell = time.Second

// patient allows a caller to read slowly, but not for longer than its hold lasts.
func (p *Proxy) patient(w http.ResponseWriter, key ownership.Key) (stop func()) {
	return p.until(key, func() {
		_ = http.NewResponseController(w).SetWriteDeadline(p.cfg.Clock.Now().Add(farewell)) // a closed connection needs none
	})
}
