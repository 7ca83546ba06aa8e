package leader

import (
	"context"
	"net/http"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
)

// handleAPIRequest serves a request for the API server.
func (s *Server) handleAPIRequest(w http.ResponseWriter, r *http.Request) {
	call := s.cfg.Proxy.RouteFixed(w, r, proxy.FixedTarget{Scope: s.election.scope, Provider: s.cfg.Provider, IsAPIServer: true})
	if call == nil {
		return
	}
	if !call.NeedsHold() {
		s.sendAPIRead(w, call)
		return
	}
	r = call.Request()
	body, err := bufferBody(r)
	if err != nil {
		call.Reject(w, &gate.Refusal{Code: gate.CodeBadRequest, Detail: "read the body: " + egress.Cause(err)})
		return
	}
	switch write, err := parseLeaseWrite(r, body, s.cfg.Lease); {
	case err != nil:
		call.Reject(w, &gate.Refusal{Code: gate.CodeBadRequest, Detail: "write of the Lease " + s.cfg.Lease + ": " + err.Error()})
	case write != nil:
		s.sendLeaseWrite(w, call, *write)
	case s.isStandbyRoute(r):
		call.SendUnfenced(w)
	case s.awaitEntry(r):
		s.sendAsLeader(w, call)
	default:
		redirectToNextProcess(w, r)
	}
}

// awaitEntry blocks while a stop lets new writes wait. It returns false if this process ends first, or the caller
// leaves. The connection cannot wait instead, because it also carries the renewals.
func (s *Server) awaitEntry(r *http.Request) bool {
	if s.cfg.Entrance.Enter() {
		return true
	}
	s.cfg.Log.Info("a write of a controller waits for the next process", zap.Stringer("scope", s.election.scope))
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.serving, cancel)()
	return s.cfg.Entrance.AwaitEntry(ctx)
}

// redirectToNextProcess makes the client send the same request again, over a connection that waits for the
// next process.
func redirectToNextProcess(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Location", r.URL.RequestURI())
	w.Header().Set("Connection", "close")
	http.Error(w, "forgeyard: the sidecar is restarting; nothing was sent", http.StatusTemporaryRedirect)
}

func (s *Server) sendAPIRead(w http.ResponseWriter, call *proxy.FixedCall) {
	r := call.Request()
	if isLeaseRead(r, s.cfg.Lease) && s.election.shouldHideLease(callerOf(r)) {
		w.Header().Set(proxy.HeaderRefusal, string(gate.CodeLost))
		http.Error(w, "forgeyard: lost: this process cannot recover the Lease "+s.cfg.Lease+", and needs a new election", http.StatusNotFound)
		return
	}
	call.SendUnfenced(w)
}

func (s *Server) isStandbyRoute(r *http.Request) bool {
	op, err := s.standby.Match(r.Method, r.URL.EscapedPath(), r.URL.RawQuery)
	return err == nil && !op.Unrecognised
}

func (s *Server) sendLeaseWrite(w http.ResponseWriter, call *proxy.FixedCall, write leaseWrite) {
	p, refused := s.election.findLeaseWriter(callerOf(call.Request()))
	var finish func(accepted bool)
	if refused == nil {
		finish, refused = s.election.admitLeaseWrite(call.Request().Context(), p, write)
	}
	if refused != nil {
		call.Reject(w, refused)
		return
	}
	observer := &statusObserver{ResponseWriter: w, finish: finish}
	defer observer.report(false)
	call.SendUnfenced(observer)
}

func (s *Server) sendAsLeader(w http.ResponseWriter, call *proxy.FixedCall) {
	r := call.Request()
	key, refused := s.election.findCallerHold(w, callerOf(r))
	if refused == nil && mayChangeLease(r, s.cfg.Lease) {
		refused = s.election.checkNotDescendant(callerOf(r))
	}
	if refused != nil {
		call.Reject(w, refused)
		return
	}
	call.SendUnderHold(w, key)
}

// statusObserver reports the status of a response before the caller receives it. A new leader writes
// as soon as it has read that.
type statusObserver struct {
	http.ResponseWriter
	finish func(accepted bool)
	once   sync.Once
}

func (o *statusObserver) report(accepted bool) { o.once.Do(func() { o.finish(accepted) }) }

func (o *statusObserver) WriteHeader(status int) {
	o.report(status == http.StatusOK || status == http.StatusCreated)
	o.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (o *statusObserver) Unwrap() http.ResponseWriter { return o.ResponseWriter }
