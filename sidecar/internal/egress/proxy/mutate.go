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

// handleMutation admits the request, reads its body and checks its preconditions. beginAndSend does
// the rest.
func (p *Proxy) handleMutation(w http.ResponseWriter, r *http.Request, c call) {
	permit, refused := p.cfg.Gate.Admit(c.key)
	if refused != nil {
		p.rejectRequest(w, r, c, refused)
		return
	}
	release := permit.Done // until the attempt has the permit
	defer func() { release() }()
	token, refused := p.signedToken(c, permit)
	if refused != nil {
		p.rejectRequest(w, r, c, refused)
		return
	}
	content, refused := p.receiveBody(w, r, c, permit)
	if refused != nil {
		p.rejectRequest(w, r, c, refused)
		return
	}
	if c.op.Safety, refused = c.checkPreconditions(r, content); refused != nil {
		content.close()
		refused.Term = permit.Term()
		p.rejectRequest(w, r, c, refused)
		return
	}
	release = func() {} // beginAndSend owns the permit now
	p.beginAndSend(w, r, permit, &mutation{p: p, call: c, token: token, content: content, incoming: r})
}

// beginAndSend makes the intent of s durable and sends it, unless an earlier effect with its key
// provides the response. It takes ownership of the permit and the body.
func (p *Proxy) beginAndSend(w http.ResponseWriter, r *http.Request, permit gate.Permit, s *mutation) {
	e := s.call.newEffect(r)
	e.Digest = s.content.digest
	e.Stream = isUpgradeRequest(r) && e.Key == "" && !s.call.op.Harmless
	repeat := p.retryPolicy(r, s.call, &e, permit)
	if (repeat.Library || repeat.Replays) && p.waitForRunningAttempt(r, permit, e) {
		var refused *gate.Refusal
		if s.token, refused = p.signedToken(s.call, permit); refused != nil { // the first token may have expired
			s.content.close()
			p.rejectRequest(w, r, s.call, refused)
			permit.Done()
			return
		}
	}
	life, stands, refused := p.effects.WithTraceParent(tracing.ParentOf(r)).Begin(permit, e, repeat)
	if life == nil {
		s.content.close()
		if stands != nil {
			p.replayOutcome(w, r, *stands, repeat.Library)
			return
		}
		if refused.Code == gate.CodeEffectUnknown {
			refused.Detail += s.call.formatRouteNote()
		}
		p.writeRefusal(w, r, refused)
		return
	}
	if s.life = life; life.First != nil {
		p.metrics.repeats.WithLabelValues(repeatProvider).Inc()
	}
	if !p.tryTrackCall() {
		s.failUnsent(w, r)
		return
	}
	defer p.calls.Done()
	s.sendAndRespond(w, r)
}

// failUnsent ends an effect that has begun while the proxy was stopping.
func (s *mutation) failUnsent(w http.ResponseWriter, r *http.Request) {
	why := &gate.Refusal{Code: gate.CodeUncertain, Detail: "the sidecar is stopping; nothing was sent", Term: s.life.Permit.Term(), Effect: s.life.Effect.ID}
	s.life.End(effect.Failed, "not-sent: the sidecar stops", 0)
	s.life.AppendOutcome()
	s.life.Done()
	s.content.close()
	s.p.writeRefusal(w, r, why)
}

// keyedGRPCReadTimeout is how long the messages of a gRPC call with an idempotency key may take.
// They are compared as a whole, so an interactive stream cannot have a key.
const keyedGRPCReadTimeout = 5 * time.Second

// receiveBody stops at the cut of the hold, so that a slow caller cannot keep the hold in flight.
func (p *Proxy) receiveBody(w http.ResponseWriter, r *http.Request, c call, permit gate.Permit) (*body, *gate.Refusal) {
	if isGRPC(r) && c.idempotencyKey(r) == "" {
		return c.streamingBody(r), c.checkNotKeylessRetry(r)
	}
	uncut := p.stopReadingOnCut(w, permit.Key())
	if isGRPC(r) {
		_ = http.NewResponseController(w).SetReadDeadline(p.cfg.Clock.Now().Add(keyedGRPCReadTimeout))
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
	if isGRPC(r) && errors.Is(err, os.ErrDeadlineExceeded) {
		detail = fmt.Sprintf("the messages of a call with an idempotency-key must end within %s: conversations cannot have one", keyedGRPCReadTimeout)
	}
	return nil, &gate.Refusal{Code: gate.CodeBadRequest, Detail: detail, Term: permit.Term()}
}
