package proxy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// retryPolicy says what may follow if the key of e was used before. It adds the account to the key.
func (p *Proxy) retryPolicy(r *http.Request, c call, e *effect.Effect, permit *egress.Permit) egress.RetryPolicy {
	out := egress.RetryPolicy{OwnKey: callerIdempotencyKey(r) != "", Terms: c.op.Terms()}
	if e.Key == "" {
		return out
	}
	token := c.op.Token
	if r.Header.Get(token.Header) == "" {
		out.Library = !out.OwnKey
		return out
	}
	out.Replays = token.Replays
	if account := hashHeaders(r.Header, token.Account); account != "" {
		// Data 0.1: it recorded the key without its account. That record decides, and
		// nothing is sent for it: the account may be another one.
		_, isRecordedWithoutAccount := p.cfg.Journal.Find(permit.Term().Scope.String(), e.Provider, e.Key)
		if isRecordedWithoutAccount {
			out.Replays = false
		} else {
			e.Key += " for account " + account
		}
	}
	return out
}

// hashHeaders returns "" if the request has none of the headers.
func hashHeaders(header http.Header, names []string) string {
	if !slices.ContainsFunc(names, func(name string) bool { return header.Get(name) != "" }) {
		return ""
	}
	h := sha256.New()
	for _, name := range names {
		fmt.Fprintf(h, "%q%q", name, header.Values(name))
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// waitForRunningAttempt blocks while an earlier attempt with the key of e runs. A client that has
// given up on that attempt would take a refusal for the failure of its call. The wait ends early if the caller
// disconnects or the hold is lost.
func (p *Proxy) waitForRunningAttempt(r *http.Request, permit *egress.Permit, e effect.Effect) {
	scope := permit.Term().Scope.String()
	ended := p.effects.Keys.Running(scope, e.Provider, e.Key)
	if ended == nil {
		return
	}
	p.metrics.repeats.WithLabelValues(repeatWaited).Inc()
	p.cfg.Log.Info("a retry waits for the running attempt", zap.String("scope", scope), zap.String("node", p.cfg.Node),
		zap.String("provider", e.Provider), zap.String("operation", e.MaskedOperation()))
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	stopWatchingLoss := permit.OnLoss(cancel)
	defer stopWatchingLoss()
	for ended != nil {
		select {
		case <-ended:
			ended = p.effects.Keys.Running(scope, e.Provider, e.Key)
		case <-ctx.Done():
			return
		}
	}
}

// replayOutcome responds to a retry with the outcome in the journal, which has no body of the
// provider. A client library would take the proxy's body for the provider's, so it gets a refusal
// that explains this.
func (p *Proxy) replayOutcome(w http.ResponseWriter, r *http.Request, e effect.Effect, library bool) {
	p.metrics.repeats.WithLabelValues(repeatJournal).Inc()
	if isGRPC(r) {
		replayGRPCOutcome(w, e)
		return
	}
	if library && e.Status != http.StatusNoContent {
		p.effects.Metrics.Refused.WithLabelValues(string(gate.CodeEffectDone)).Inc()
		detail := "an earlier attempt of this call has succeeded as effect " + e.ID +
			", and its response was not kept; do not repeat the call, read the result from the service"
		p.writeRefusal(w, r, &gate.Refusal{Code: gate.CodeEffectDone, Effect: e.ID, Detail: detail})
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set(HeaderEffect, e.ID)
	w.Header().Set("Idempotent-Replayed", "true")
	status := replayedStatus(e)
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{ // a caller that is gone reads nothing
		"effect": e.ID, "state": e.State, "status": status, "replayed": true,
	})
}

// replayedStatus is the provider's status, unless that would mislead without the provider's body.
func replayedStatus(e effect.Effect) int {
	switch {
	case e.State == effect.Failed && e.Status < http.StatusMultipleChoices: // the error was in the body
		return http.StatusUnprocessableEntity
	case e.State == effect.Reconciled: // an operator or a probe has found that it succeeded
		return http.StatusOK
	case e.State == effect.Succeeded && e.Status >= http.StatusBadRequest: // the success was in the body
		return http.StatusOK
	case e.Status == http.StatusSwitchingProtocols: // there is no tunnel behind this response
		return http.StatusOK
	}
	return cmp.Or(e.Status, http.StatusOK)
}

// unknownOutcomeAdvice tells the caller of an unanswered request how its outcome becomes known. It is empty if
// the route says nothing about that.
func (s *mutation) unknownOutcomeAdvice() string {
	first := s.life.First
	isRetrySafe := s.isRetrySafe()
	switch {
	case first != nil:
		return ". It repeated effect " + first.ID + ", which has succeeded: send it again to get the provider's response"
	case isRetrySafe && !s.life.Summarized && s.life.Permit.Check() == nil:
		return ". Or send the same request again under this lease: that is safe, and its success settles the outcome"
	case s.wantsProbe && s.p.probes.hasRoom():
		return ". The sidecar now asks the provider, and `forgeyard effects` shows what it finds"
	}
	return s.call.formatRouteNote()
}

// isRetrySafe reports whether the same request may be sent again, and would be recognized as a retry.
func (s *mutation) isRetrySafe() bool {
	canRetryByKey := s.life.Effect.Key != "" && !s.life.Permit.Term().Confirm
	if s.call.op.Safety == effect.Idempotent {
		return canRetryByKey || s.canMatchByDigest()
	}
	return s.call.op.Safety == effect.ProviderIdempotent && canRetryByKey
}

// formatRouteNote returns the route's note for users as one more sentence of a refusal, or "".
func (c call) formatRouteNote() string {
	if c.op.Note == "" {
		return ""
	}
	return ". Note on " + c.op.Name + ": " + c.op.Note
}

// maxUnsettled is how many requests without a key are remembered for their retry, and how many
// attempts of each.
const maxUnsettled = 256

// unsettledAttempts remembers idempotent requests without a key whose outcome is unknown. Clients such as
// curl, npm and Terraform retry without a key, so each attempt is an effect of its own. When one
// of them succeeds, the provider has what all of them asked for.
type unsettledAttempts struct {
	mu       sync.Mutex
	attempts map[requestIdentity][]attempt
	order    []requestIdentity // oldest first; it may name requests that were settled
}

type requestIdentity struct {
	lease  string
	digest [sha256.Size]byte
}

type attempt struct {
	effect effect.Effect
	header string // a fingerprint
}

// hashStableHeaders returns a fingerprint of the headers that can make a request another one: all but
// those that are known to change with each attempt.
func hashStableHeaders(r *http.Request) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Header)), func(name string) bool {
		switch name {
		case "Date", "Expect", "Traceparent", "Tracestate", "Baggage", "X-Request-Id", "X-Amzn-Trace-Id", "X-Cloud-Trace-Context",
			"X-Goog-Api-Client", "X-Stripe-Client-Telemetry":
			return true
		}
		return isHopByHop(name)
	})
	return r.Host + " " + hashHeaders(r.Header, names)
}

func (u *unsettledAttempts) addAttempt(id requestIdentity, e effect.Effect, r *http.Request) {
	a := attempt{e, hashStableHeaders(r)}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.attempts == nil {
		u.attempts = map[requestIdentity][]attempt{}
	}
	if u.attempts[id] == nil {
		u.order = slices.DeleteFunc(u.order, func(old requestIdentity) bool { return u.attempts[old] == nil })
		u.order = append(u.order, id)
	}
	if len(u.attempts[id]) < maxUnsettled {
		u.attempts[id] = append(u.attempts[id], a)
	}
	if len(u.order) > maxUnsettled {
		delete(u.attempts, u.order[0])
	}
}

// takeMatching returns and forgets the attempts that were the same request as r.
func (u *unsettledAttempts) takeMatching(id requestIdentity, r *http.Request) (same []effect.Effect) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.attempts[id] == nil {
		return nil
	}
	header := hashStableHeaders(r)
	u.attempts[id] = slices.DeleteFunc(u.attempts[id], func(a attempt) bool {
		if a.header == header {
			same = append(same, a.effect)
		}
		return a.header == header
	})
	if len(u.attempts[id]) == 0 {
		delete(u.attempts, id)
	}
	return same
}

// canMatchByDigest reports whether the digest of an attempt without a key covers all that it sent.
func (s *mutation) canMatchByDigest() bool { return s.life.Effect.Key == "" && !s.stream }

// settleEarlierAttempts settles what the outcome of this attempt proves about earlier attempts.
func (s *mutation) settleEarlierAttempts() {
	e := s.life.Effect
	p := s.p
	if s.state == effect.Succeeded {
		p.watched.markChanged(s.call)
	}
	if s.state == effect.Unknown && s.attempt.Verdict == effect.VerdictFailed && s.call.op.Token.Replays {
		// A provider that keeps its responses gives all attempts the same one.
		p.settleByRetry(e, effect.Failed, "the provider's response to the retry stands for every attempt")
		s.state = effect.Reconciled
		return
	}
	digest, isWhole := s.content.wholeDigest()
	if s.call.op.Safety != effect.Idempotent || !s.canMatchByDigest() || !isWhole {
		return
	}
	id := requestIdentity{e.Lease, digest}
	switch {
	case s.state == effect.Unknown && !s.life.Summarized:
		p.unsettled.addAttempt(id, e, s.incoming)
	case s.state == effect.Succeeded:
		for _, earlier := range p.unsettled.takeMatching(id, s.incoming) {
			p.settleByRetry(earlier, effect.Succeeded, "the same request succeeded as effect "+e.ID)
		}
	}
}

// settleByRetry settles an unknown effect by the response to a later attempt.
func (p *Proxy) settleByRetry(e effect.Effect, outcome effect.State, why string) {
	p.cfg.Journal.Prove(e, outcome, why)
	p.metrics.repeats.WithLabelValues(repeatSettled).Inc()
	p.cfg.Log.Info("a retry settled an effect",
		zap.Stringer("scope", e.Scope), zap.String("node", p.cfg.Node), zap.Stringer("epoch", e.Epoch),
		zap.String("effect", e.ID), zap.String("state", string(outcome)), zap.String("reason", why))
}
