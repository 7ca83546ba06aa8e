package proxy

import (
	"crypto/sha256"
	"maps"
	"net/http"
	"slices"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
)

// mostUnsettled is how many requests without a key are remembered for their retry, and how many
// attempts of each.
const mostUnsettled = 256

// unsettled remembers idempotent requests without a key whose outcome is unknown. Clients such as
// curl, npm and Terraform retry without a key, so each attempt is an effect of its own. When one
// of them succeeds, the provider has what all of them asked for.
type unsettled struct {
	mu       sync.Mutex
	attempts map[sameRequest][]attempt
	order    []sameRequest // oldest first; it may name requests that were settled
}

type sameRequest struct {
	lease  string
	digest [sha256.Size]byte
}

type attempt struct {
	effect effect.Effect
	header string // a fingerprint
}

// headerOfCall returns a fingerprint of the headers that can make a request another one: all but
// those that are known to change with each attempt.
func headerOfCall(r *http.Request) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Header)), func(name string) bool {
		switch name {
		case "Date", "Expect", "Traceparent", "Tracestate", "Baggage", "X-Request-Id", "X-Amzn-Trace-Id", "X-Cloud-Trace-Context",
			"X-Goog-Api-Client", "X-Stripe-Client-Telemetry":
			return true
		}
		return hopByHop(name)
	})
	return r.Host + " " + fingerprint(r.Header, names)
}

func (u *unsettled) add(e effect.Effect, r *http.Request) {
	id, a := sameRequest{e.Lease, e.Digest}, attempt{e, headerOfCall(r)}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.attempts == nil {
		u.attempts = map[sameRequest][]attempt{}
	}
	if u.attempts[id] == nil {
		u.order = append(slices.DeleteFunc(u.order, func(old sameRequest) bool { return u.attempts[old] == nil }), id)
	}
	if len(u.attempts[id]) < mostUnsettled {
		u.attempts[id] = append(u.attempts[id], a)
	}
	if len(u.order) > mostUnsettled {
		delete(u.attempts, u.order[0])
	}
}

// take returns and forgets the attempts that were the same request as e.
func (u *unsettled) take(e effect.Effect, r *http.Request) (same []effect.Effect) {
	id := sameRequest{e.Lease, e.Digest}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.attempts[id] == nil {
		return nil
	}
	header := headerOfCall(r)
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

// comparable reports whether the digest of an attempt without a key covers all that it sent.
func (s *send) comparable() bool { return s.life.Effect.Key == "" && !s.stream }

// conclude settles what the outcome of this attempt proves about earlier attempts.
func (s *send) conclude() {
	e, p := s.life.Effect, s.p
	if s.state == effect.Succeeded {
		p.watched.changed(s.call)
	}
	switch {
	case s.state == effect.Unknown && s.attempt.Verdict == effect.VerdictFailed && s.call.op.Token.Replays:
		// A provider that keeps its answers gives all attempts the same one.
		p.prove(e, effect.Failed, "the provider's answer to the repeat stands for every attempt")
		s.state = effect.Reconciled
	case s.call.op.Safety != effect.Idempotent || !s.comparable():
	case s.state == effect.Unknown:
		p.unsettled.add(e, s.came)
	case s.state == effect.Succeeded:
		for _, earlier := range p.unsettled.take(e, s.came) {
			p.prove(earlier, effect.Succeeded, "the same request succeeded as effect "+e.ID)
		}
	}
}

// prove settles an unknown effect by the answer to a later attempt.
func (p *Proxy) prove(e effect.Effect, outcome effect.State, why string) {
	p.cfg.Journal.Prove(e, outcome, why)
	p.metrics.repeats.WithLabelValues(repeatSettled).Inc()
	p.cfg.Log.Info("a repeat settled an effect", zap.Stringer("scope", e.Scope), zap.String("node", p.cfg.Node), zap.Stringer("epoch", e.Epoch),
		zap.String("effect", e.ID), zap.String("state", string(outcome)), zap.String("reason", why))
}
