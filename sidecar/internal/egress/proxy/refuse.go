package proxy

import (
	"cmp"
	"io"
	"log"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/errorform"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// drainLimit is how much of a refused body is read, so that the caller sees
// the refusal instead of a reset; above it the connection is closed.
const drainLimit = 4 << 20

// problem is the body of a refusal (RFC 9457).
type problem struct {
	Type   string  `json:"type"`
	Title  string  `json:"title"`
	Status int     `json:"status"`
	Detail string  `json:"detail"`
	Code   string  `json:"code"`
	Scope  string  `json:"scope,omitempty"`
	Epoch  string  `json:"epoch,omitempty"`
	Lease  string  `json:"lease,omitempty"`
	State  string  `json:"state,omitempty"`
	Reason string  `json:"reason,omitempty"`
	Cause  string  `json:"cause,omitempty"`
	Effect string  `json:"effect,omitempty"`
	Holder *holder `json:"holder,omitempty"`
}

type holder struct {
	Kind  string `json:"kind"`
	ID    string `json:"id"`
	Node  string `json:"node"`
	Epoch string `json:"epoch"`
}

func toProblem(r *gate.Refusal) problem {
	t := r.Term
	p := problem{
		Type:   "https://forgeyard.dev/problems/" + string(r.Code),
		Title:  cmp.Or(r.Title, refusalTitle(r.Code)),
		Status: r.Code.Status(),
		Detail: r.Detail,
		Code:   string(r.Code),
		Lease:  t.Lease,
		State:  string(t.State),
		Reason: string(t.Reason),
		Cause:  t.Cause,
		Effect: r.Effect,
	}
	if !t.Scope.IsZero() {
		p.Scope = t.Scope.String()
	}
	if !t.Scope.IsZero() && !t.Grant.Shared {
		p.Epoch = t.Epoch.String()
	}
	if s := t.Successor; s != nil {
		p.Holder = &holder{Kind: string(s.Holder.Kind), ID: s.Holder.ID, Node: s.Node, Epoch: s.Epoch.String()}
	}
	return p
}

func refusalTitle(c gate.Code) string {
	switch c {
	case gate.CodeUncertain:
		return "Ownership cannot be confirmed"
	case gate.CodeLost, gate.CodeSuperseded, gate.CodeStaleEpoch:
		return "Ownership was lost"
	case gate.CodeNoHold:
		return "No hold"
	case gate.CodeEffectUnknown:
		return "An earlier attempt has an unknown outcome"
	case gate.CodeEffectRunning:
		return "An earlier attempt is still running"
	case gate.CodeEffectDone:
		return "An earlier attempt has succeeded"
	case gate.CodeKeyConflict:
		return "The idempotency key belongs to another request"
	case gate.CodeBlocked:
		return "The scope is blocked"
	case gate.CodeRouteDenied, gate.CodeWrongScope:
		return "Not allowed here"
	case gate.CodeBadRequest:
		return "Malformed request"
	case gate.CodeProviderUnreachable:
		return "The provider did not respond"
	case gate.CodeOutcomeUnknown:
		return "The outcome is unknown"
	}
	return string(c)
}

// rejectRequest records a request that is not sent, and writes its refusal.
func (p *Proxy) rejectRequest(w http.ResponseWriter, r *http.Request, c call, why *gate.Refusal) {
	p.effectsFor(r, c).Refuse(c.newEffect(r), why)
	p.drainGRPCRetryBody(w, r)
	p.writeRefusal(w, r, why)
}

// effectsFor returns the lifecycle for the effect of one request.
func (p *Proxy) effectsFor(r *http.Request, c call) egress.Effects {
	return p.effects.WithTraceParent(tracing.ParentOf(r)).WithRead(!c.isFencedWrite()).WithRequestName(requestNameOf(r))
}

func (c call) newEffect(r *http.Request) effect.Effect {
	e := effect.Effect{Operation: cmp.Or(c.op.UnmaskedName, c.op.Name), Safety: c.op.Safety, Key: c.idempotencyKey(r)}
	if c.upstream != nil {
		e.Provider = c.upstream.provider.Name
	}
	return e
}

// writeRefusal drains the request body up to a limit, so that the caller can read the response.
func (p *Proxy) writeRefusal(w http.ResponseWriter, r *http.Request, why *gate.Refusal) {
	failIfRefusalIsUnseen(r, why)
	if name := requestNameOf(r); name != "" {
		why = new(*why)
		why.Detail += " (" + name + ")"
	}
	if isGRPC(r) {
		setGRPCRefusal(w.Header(), "", why)
		w.WriteHeader(http.StatusOK)
		return
	}
	status := why.Code.Status()
	refusal := errorform.Refusal{Status: status, Code: string(why.Code), Detail: why.Detail, Problem: toProblem(why)}
	contentType, text := p.errorFormatFor(r).Write(refusal, r.Header)
	h := w.Header()
	h.Set("Content-Type", contentType)
	h.Set("Content-Length", strconv.Itoa(len(text)))
	h.Set(HeaderRefusal, string(why.Code))
	if why.Term.Cause != "" {
		h.Set(HeaderCause, why.Term.Cause)
	}
	if why.Effect != "" {
		h.Set(HeaderEffect, why.Effect)
	}
	// Reading the body would send 100 Continue to a caller that waits for it, and so start its upload.
	if r.Header.Get("Expect") == "" {
		drained, _ := io.CopyN(io.Discard, r.Body, drainLimit)
		if drained == drainLimit {
			h.Set("Connection", "close")
		}
	}
	w.WriteHeader(status)
	_, _ = w.Write(text) // a caller that is gone reads nothing
}

// errorFormatFor returns the form in which the client of a request expects errors.
func (p *Proxy) errorFormatFor(r *http.Request) errorform.Form {
	secret, name, _, _, ok := parseTarget(r)
	key, _ := ownership.ParseKey(secret) // no hold has the zero key
	if u := p.findTable(key).byName[name]; ok && u != nil {
		return u.provider.Refusals
	}
	return ""
}

// newRedactedLogger is the http.Server's own log. It may quote a request line, which
// holds the key: only its level and kind are kept.
func newRedactedLogger(l *zap.Logger) *log.Logger {
	return log.New(redactingWriter{l.Named("proxy")}, "", 0)
}

type redactingWriter struct{ log *zap.Logger }

func (r redactingWriter) Write(text []byte) (int, error) {
	r.log.Debug("http server", zap.Int("message_bytes", len(text)))
	return len(text), nil
}

// formatProviderNames lists the providers of a hold, for the end of a refusal. A caller without a
// valid key learns none.
func (p *Proxy) formatProviderNames(key ownership.Key) string {
	if _, refused := p.cfg.Gate.AdmitRead(key); refused != nil {
		return ""
	}
	names := slices.Sorted(maps.Keys(p.BaseURLs(key)))
	if len(names) == 0 {
		return ""
	}
	return "; this hold can use " + strings.Join(names, ", ")
}
