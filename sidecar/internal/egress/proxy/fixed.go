package proxy

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// FixedTarget is what a request to a fixed address is for. Such an address outlives holds, so
// neither it nor the request names one.
type FixedTarget struct {
	Scope       scope.Scope // the provider must be for it
	Provider    string
	Prefix      string // the part of the escaped path that comes before the provider's path
	Intercepted bool   // the sidecar terminates TLS in the provider's name
	IsAPIServer bool   // the address is a controller's API server, and serves only this provider
}

// FixedCall is a classified request to a fixed address. Call one of Reject, SendUnfenced and
// SendUnderHold.
type FixedCall struct {
	p    *Proxy
	r    *http.Request
	call call
}

// RouteFixed classifies a request. If it rejects the request, it writes the response and returns nil.
func (p *Proxy) RouteFixed(w http.ResponseWriter, r *http.Request, to FixedTarget) *FixedCall {
	binding := connBinding{provider: to.Provider, intercepted: to.Intercepted, table: p.first}
	r = r.WithContext(context.WithValue(r.Context(), bindingKey{}, binding))
	belowPrefix := strings.TrimPrefix(r.URL.EscapedPath(), to.Prefix)
	f := &FixedCall{
		p: p,
		r: r,
		call: call{
			table:            p.first,
			upstream:         p.first.byName[to.Provider],
			base:             to.Prefix,
			path:             "/" + strings.TrimPrefix(belowPrefix, "/"),
			fixedScope:       to.Scope,
			isFromController: to.IsAPIServer,
		},
	}
	if refused := f.checkAndRoute(to); refused != nil {
		f.Reject(w, refused)
		return nil
	}
	if f.NeedsHold() {
		f.r = f.r.WithContext(context.WithValue(f.r.Context(), requestNameKey{}, f.formatRequestName()))
	}
	return f
}

type requestNameKey struct{}

// requestNameOf returns the name of a write to a fixed address, and "" for any other request. A controller
// sends many writes, and does not say which of them was rejected.
func requestNameOf(r *http.Request) string {
	name, _ := r.Context().Value(requestNameKey{}).(string)
	return name
}

// hasOwnRoute reports whether a route of the configuration has matched, so that the path may hold a secret.
func (c call) hasOwnRoute() bool { return slices.Contains(c.upstream.provider.OwnRoutes, c.op.Name) }

// formatRequestName returns the method and the path, without what may be a secret.
func (f *FixedCall) formatRequestName() string {
	if f.call.hasOwnRoute() {
		return fmt.Sprintf("%.20s of the route %q", f.r.Method, f.call.op.Name)
	}
	return fmt.Sprintf("%.20s %.500s", f.r.Method, effect.MaskSecrets(f.call.path))
}

func (f *FixedCall) checkAndRoute(to FixedTarget) *gate.Refusal {
	if refused := f.p.checkHost(f.r); refused != nil {
		return refused
	}
	if f.call.upstream == nil {
		detail := fmt.Sprintf("provider %q: is not configured on this sidecar; the path must read /<provider>/...", to.Provider)
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: detail}
	}
	if !f.call.upstream.provider.Scopes.Admit(to.Scope) {
		return &gate.Refusal{Code: gate.CodeWrongScope, Detail: fmt.Sprintf("provider %q is not for %s", to.Provider, to.Scope)}
	}
	f.call.rewriteWebDAVHeaders(f.r)
	return f.call.classify(f.r)
}

// Request returns the request that will be sent. Whoever reads its body must put it back.
func (f *FixedCall) Request() *http.Request { return f.r }

// NeedsHold reports whether the routes of the provider fence the request.
func (f *FixedCall) NeedsHold() bool { return f.call.op.Fenced() }

// Reject records and writes a refusal.
func (f *FixedCall) Reject(w http.ResponseWriter, why *gate.Refusal) {
	f.p.rejectRequest(w, f.r, f.call, why)
}

// SendUnfenced forwards the request as a read: it passes no gate, and is no effect.
func (f *FixedCall) SendUnfenced(w http.ResponseWriter) { f.p.forwardRead(w, f.r, f.call) }

// SendUnderHold handles the request as if it had come to the base URL of the hold.
func (f *FixedCall) SendUnderHold(w http.ResponseWriter, key ownership.Key) {
	f.call.key = key
	if refused := f.p.checkProviderTarget(f.call); refused != nil {
		f.Reject(w, refused)
		return
	}
	if f.call.op.Kind == route.Mutation {
		f.p.handleMutation(w, f.r, f.call)
	} else {
		f.p.handleRead(w, f.r, f.call)
	}
}
