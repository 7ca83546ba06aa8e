package leader

import (
	"net/http"
	"sync"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// handleAPIRequest serves a request for the API server.
func (s *Server) handleAPIRequest(w http.ResponseWriter, r *http.Request) {
	call := s.cfg.Proxy.RouteFixed(w, r, proxy.FixedTarget{Scope: s.election.scope, Provider: s.cfg.Provider, IsAPIServer: true})
	if call == nil {
		return
	}
	if !call.NeedsHold() {
		call.SendUnfenced(w)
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
	default:
		s.sendAsLeader(w, call)
	}
}

func (s *Server) isStandbyRoute(r *http.Request) bool {
	op, err := s.standby.Match(r.Method, r.URL.EscapedPath(), r.URL.RawQuery)
	return err == nil && !op.Unrecognised
}

func (s *Server) sendLeaseWrite(w http.ResponseWriter, call *proxy.FixedCall, write leaseWrite) {
	p, refused := s.identifyProcess(call.Request())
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
	if key, refused := s.findCallerHold(call.Request()); refused != nil {
		call.Reject(w, refused)
	} else {
		call.SendUnderHold(w, key)
	}
}

// findCallerHold runs for each request, because a connection can outlive a leadership or precede it.
func (s *Server) findCallerHold(r *http.Request) (ownership.Key, *gate.Refusal) {
	p, refused := s.identifyProcess(r)
	if refused != nil {
		return ownership.Key{}, refused
	}
	return s.election.findHold(p)
}

func (s *Server) identifyProcess(r *http.Request) (process, *gate.Refusal) {
	p, err := callerOf(r).findProcess(s.election.leaderPID())
	if err != nil {
		return p, &gate.Refusal{Code: gate.CodeRouteDenied, Detail: err.Error()}
	}
	return p, nil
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
