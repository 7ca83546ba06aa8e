package proxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// send is one started effect. Its goroutine owns life, body and connection;
// the caller's handler only waits, and may go away.
type send struct {
	p       *Proxy
	call    call
	life    *egress.Life
	token   string // the authority's, for a provider that believes no other
	content *body

	done    chan struct{} // closed when the head of the answer has arrived, or the attempt has ended
	over    chan struct{} // closed when the answer has ended
	resp    *http.Response
	link    *link
	begun   bool            // the answer to a gRPC call: the caller has its head
	ctx     context.Context // of the attempt, with its limit
	cancel  context.CancelFunc
	stream  bool   // a gRPC call or a tunnel
	lasts   func() // takes the limit off a stream
	tie     egress.Tie
	refused *gate.Refusal // the third check's
	state   effect.State
	attempt effect.Attempt
}

// run makes the only attempt, by try. The attempt continues when the caller disconnects. Only
// its time limit or the end of the proxy cancels it (FC-64).
func (s *send) run(req *http.Request, try func(*http.Request) effect.Attempt) {
	s.ctx = s.limit()
	s.attempt = try(req.WithContext(s.ctx))
	goesOn := s.resp != nil && s.resp.ContentLength < 0 // so does the work: `docker push` answers with progress
	if !goesOn {
		s.settle()
	}
	if s.resp == nil {
		s.finish(false)
	}
	close(s.done)
	if goesOn {
		<-s.over
	}
	if s.state == effect.Unknown {
		s.inquire(req.URL, req.Header)
	}
	s.content.close()
}

// settle records what became of the attempt.
func (s *send) settle() {
	state, reason := effect.Outcome(s.attempt)
	status := s.attempt.Status
	if s.attempt.TurnedAway() {
		status = 0 // it is no outcome that a key could stand for
	}
	s.state = s.life.End(state, reason, status, zap.Int("status", s.attempt.Status))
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
func (s *send) request(method string, target *url.URL, header http.Header) *http.Request {
	return &http.Request{
		Method: method, URL: target, Host: target.Host, Header: header, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Body: s.content.reader(), ContentLength: s.content.size,
	}
}

// fence ends the attempt's connection with the hold.
func (s *send) fence(ctx context.Context, l *link) {
	s.link = l
	s.tie = egress.Leash{Gate: s.p.cfg.Gate, Clock: s.p.cfg.Clock, Switch: s.p.cfg.Standstill}.Tie(ctx, s.life.Permit, l.conn.cut)
}

// try dials, binds the connection to the permit and sends once.
func (s *send) try(req *http.Request) effect.Attempt {
	l, err := s.call.upstream.get(req.Context(), s.call.op.Safety)
	if err != nil {
		return effect.Attempt{Sent: effect.NotSent, Cause: egress.Cause(err)}
	}
	l.conn.begin(s.life.Permit)
	s.fence(req.Context(), l)
	// The URL's scheme is http: TLS was done by the dialer.
	u := *req.URL
	u.Scheme = "http"
	req.URL = &u
	if !s.stream { // else there is more to come
		ctx := req.Context()
		req = req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
			WroteRequest: func(httptrace.WroteRequestInfo) { go s.tie.Written(ctx, l.conn.raw) },
		}))
	}
	resp, err := l.client.RoundTrip(req)
	if err != nil {
		var written int64
		if written, s.refused = l.conn.verdict(); written == 0 {
			return effect.Attempt{Sent: effect.NotSent, Cause: cause(req.Context(), err)}
		}
		return effect.Attempt{Sent: effect.Partly, Cause: cause(req.Context(), err)}
	}
	s.resp = resp
	return effect.Attempt{
		Sent: effect.Answered, Status: resp.StatusCode, Done: slices.Contains(s.call.op.Done, resp.StatusCode),
		Turned: resp.StatusCode == s.call.upstream.provider.Limits,
	}
}

// deliver waits for the answer and forwards it. The effect continues to its outcome if the caller
// disconnects.
func (s *send) deliver(w http.ResponseWriter, r *http.Request) {
	select {
	case <-s.done:
	case <-r.Context().Done():
		rest := func() {
			<-s.done
			s.discard()
		}
		if !s.p.start(rest) {
			rest()
		}
		return
	}
	if s.resp == nil {
		s.p.failed(w, r, s)
		return
	}
	if r.Context().Err() != nil {
		s.discard()
		return
	}
	h := w.Header()
	s.p.follow(s.resp, r, s.call)
	for name, values := range s.resp.Header {
		h[name] = values
	}
	h.Set(HeaderEffect, s.life.Effect.ID)
	if why := s.life.Permit.Check(); why != nil {
		h.Set(HeaderOwnership, string(why.Code)) // it was lost while the provider worked
	}
	defer s.p.patient(w, s.life.Permit.Key())()
	w.WriteHeader(s.resp.StatusCode)
	_, err := io.Copy(egress.Heedless(flusher{w}), s.resp.Body) // to its end: a caller that disconnects cancels nothing (FC-64)
	s.resp.Body.Close()
	for name, values := range incoming(s.resp.Trailer) {
		h[http.TrailerPrefix+name] = values
	}
	s.finish(err == nil)
	if err != nil {
		panic(http.ErrAbortHandler) // the caller must see that the answer is not whole
	}
}

// failed answers for an attempt that has no answer.
func (p *Proxy) failed(w http.ResponseWriter, r *http.Request, s *send) {
	why := &gate.Refusal{Term: s.life.Permit.Term(), Code: gate.CodeOutcomeUnknown,
		Detail: "the request was sent and not answered (" + s.attempt.Cause + "); check the service before you retry"}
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

// discard reads the rest of an answer without a caller.
func (s *send) discard() {
	if s.resp == nil {
		return
	}
	_, err := io.Copy(io.Discard, s.resp.Body)
	s.resp.Body.Close()
	s.finish(err == nil)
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
	defer close(s.over)
	if s.state == "" { // the answer went on until now
		if why := s.cutHere(); why != "" && !whole {
			s.attempt = effect.Attempt{Sent: effect.Partly, Cause: "cut in the middle of the answer: " + why}
		}
		s.settle()
	}
	if s.link != nil {
		s.tie.Untie()
		if whole {
			s.call.upstream.put(s.link, s.p.cfg.Gate, s.life.Permit.Key())
		} else {
			s.link.client.Close()
		}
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

// flusher passes every part of an answer on at once: callers stream.
type flusher struct{ w http.ResponseWriter }

// Write implements io.Writer.
func (f flusher) Write(b []byte) (int, error) {
	n, err := f.w.Write(b)
	if err == nil {
		err = http.NewResponseController(f.w).Flush()
	}
	return n, err
}
