package proxy

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/tracing"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// mutate carries one mutation: admission, body, intent, second look, send.
func (p *Proxy) mutate(w http.ResponseWriter, r *http.Request, c call) {
	permit, refused := p.cfg.Gate.Admit(c.key)
	if refused != nil {
		p.refuse(w, r, c, refused)
		return
	}
	release := permit.Done // until the attempt has the permit
	defer func() { release() }()
	token, refused := p.vouch(c, permit)
	if refused != nil {
		p.refuse(w, r, c, refused)
		return
	}
	content, refused := p.receive(w, r, c, permit)
	if refused != nil {
		p.refuse(w, r, c, refused)
		return
	}
	if c.op.Safety, refused = c.demand(r, content); refused != nil {
		content.close()
		refused.Term = permit.Term()
		p.refuse(w, r, c, refused)
		return
	}
	release = func() {} // begin has it now
	p.begin(w, r, permit, &send{p: p, call: c, token: token, content: content, came: r})
}

// begin makes the intent of s durable and sends it, unless an earlier effect with its key is the
// answer. It takes the permit and the body over.
func (p *Proxy) begin(w http.ResponseWriter, r *http.Request, permit gate.Permit, s *send) {
	e := s.call.effect(r)
	e.Digest = s.content.digest
	repeat := p.repeat(r, s.call, &e, permit)
	if (repeat.Library || repeat.Replays) && p.await(r, permit, e) {
		var refused *gate.Refusal
		if s.token, refused = p.vouch(s.call, permit); refused != nil { // the first token may have expired
			s.content.close()
			p.refuse(w, r, s.call, refused)
			permit.Done()
			return
		}
	}
	life, stands, refused := p.effects.WithTraceParent(tracing.ParentOf(r)).Begin(permit, e, repeat)
	if life == nil {
		s.content.close()
		if stands != nil {
			p.replay(w, r, *stands, repeat.Library)
			return
		}
		if refused.Code == gate.CodeEffectUnknown {
			refused.Detail += s.call.note()
		}
		p.answer(w, r, refused)
		return
	}
	if s.life = life; life.First != nil {
		p.metrics.repeats.WithLabelValues(repeatProvider).Inc()
	}
	if !p.enter() {
		s.stay(w, r)
		return
	}
	defer p.calls.Done()
	s.run(w, r)
}

// stay ends an effect that has begun while the proxy was stopping.
func (s *send) stay(w http.ResponseWriter, r *http.Request) {
	why := &gate.Refusal{Code: gate.CodeUncertain, Detail: "the sidecar is stopping; nothing was sent", Term: s.life.Permit.Term(), Effect: s.life.Effect.ID}
	s.life.End(effect.Failed, "not-sent: the sidecar stops", 0)
	s.life.Done()
	s.content.close()
	s.p.answer(w, r, why)
}

// wholeCall is how long the messages of a gRPC call with an idempotency key may take:
// they are compared as a whole. A conversation has no whole before its end.
const wholeCall = 5 * time.Second

// receive reads the body. The hold's end ends it too: a caller that sends
// slowly must not keep a hold that was cut.
func (p *Proxy) receive(w http.ResponseWriter, r *http.Request, c call, permit gate.Permit) (*body, *gate.Refusal) {
	if isRPC(r) && c.keyOf(r) == "" {
		return c.streamed(r), c.firstAttempt(r)
	}
	conn := http.NewResponseController(w)
	uncut := p.until(permit.Key(), func() {
		_ = conn.SetReadDeadline(time.Unix(1, 0)) // long over; a closed connection needs none
	})
	if isRPC(r) {
		_ = conn.SetReadDeadline(p.cfg.Clock.Now().Add(wholeCall))
	}
	content, err := p.readBody(r, c)
	uncut()
	if err == nil {
		return content, nil
	}
	if refused := permit.Check(); refused != nil {
		return nil, refused
	}
	if errors.Is(err, errSpool) {
		p.cfg.Log.Error("spool body", zap.String("node", p.cfg.Node), zap.Error(err))
		return nil, egress.DiskRefusal(err, permit.Term())
	}
	detail := err.Error()
	if isRPC(r) && errors.Is(err, os.ErrDeadlineExceeded) {
		detail = fmt.Sprintf("the messages of a call with an idempotency-key must end within %s: conversations cannot have one", wholeCall)
	}
	return nil, &gate.Refusal{Code: gate.CodeBadRequest, Detail: detail, Term: permit.Term()}
}
