package egress

import (
	"sync"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// History is what a journal knows of the keys that callers used.
type History interface {
	Find(scope, provider, key string) (effect.Effect, bool)
}

// RetryPolicy says what may follow when the key of an effect was used before.
type RetryPolicy struct {
	OwnKey  bool // the caller chose the key, not its client library
	Library bool // a client library marks the attempts of one call with the key, and needs the provider's response
	Replays bool // the provider sees the key, and replays its first response to a retry
	Terms   effect.Terms
}

// Keys lets one execution of a caller's key through (I7). Use NewKeys.
type Keys struct {
	history History
	clock   clock.Clock

	mu      sync.Mutex
	running map[callID]chan struct{} // closed when the key is free
}

// callID is an idempotency key with its namespace.
type callID struct{ scope, provider, key string }

// NewKeys returns Keys that find earlier effects in past.
func NewKeys(past History, c clock.Clock) *Keys {
	return &Keys{history: past, clock: c, running: map[callID]chan struct{}{}}
}

// Running returns a channel that is closed when the running attempt with a key has its outcome. It
// returns nil if none runs.
func (k *Keys) Running(scope, provider, key string) <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.running[callID{scope, provider, key}]
}

// Take claims the key of e. If effect.Again allows another attempt of an Unknown effect, e becomes
// that effect. Call free when e has its outcome. free is nil if e must not begin.
//
// prior is an earlier effect whose outcome is the response. If the provider still has the response
// to it, e begins all the same, to fetch that response. It then loses its key, which stays with
// prior.
func (k *Keys) Take(e *effect.Effect, r RetryPolicy, t ownership.Term) (free func(), prior *effect.Effect, refused *gate.Refusal) {
	if e.Key == "" {
		return func() {}, nil, nil
	}
	id := callID{e.Scope.String(), e.Provider, e.Key}
	k.mu.Lock()
	defer k.mu.Unlock()
	earlier, known := k.history.Find(id.scope, id.provider, id.key)
	r.Replays = r.Replays && r.Terms.At(k.clock.Now().Sub(earlier.StartedAt)) == effect.ProviderIdempotent
	if known && r.isDecidedByEarlier(earlier, *e) {
		ruling := effect.Again(earlier, r.Terms, effect.Probe{}, k.clock.Now())
		if refused := checkRetry(ruling, earlier, *e, t); refused != nil {
			return nil, nil, refused
		}
		switch {
		case ruling.Next == effect.Repeat:
			e.ID = earlier.ID
			e.StartedAt = earlier.StartedAt
			e.Repeats = earlier.Repeats + 1
		case ruling.Next != effect.Stands: // the key is free again
		case r.Replays && earlier.State == effect.Succeeded:
			e.Key, e.Operation = "", e.Operation+" (repeat)"
			return func() {}, &earlier, nil
		default:
			return nil, &earlier, nil
		}
	}
	return k.markRunningLocked(id)
}

// markRunningLocked rejects a key that is running already.
func (k *Keys) markRunningLocked(id callID) (free func(), _ *effect.Effect, refused *gate.Refusal) {
	if k.running[id] != nil {
		return nil, nil, &gate.Refusal{Code: gate.CodeEffectRunning, Detail: "another request with this idempotency key is running"}
	}
	ended := make(chan struct{})
	k.running[id] = ended
	return sync.OnceFunc(func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.running, id)
		close(ended)
	}), nil, nil
}

// isDecidedByEarlier reports whether an earlier effect with the same key decides about a new one.
//
// A failure is the response only to a key of the caller's own. A client library that tries again
// after it, a throttled call for example, wants the call done. A library also needs the provider's
// response to what has succeeded, such as an ETag: it gets that where a retry does no harm.
func (r RetryPolicy) isDecidedByEarlier(earlier, now effect.Effect) bool {
	switch {
	case earlier.State == effect.Failed:
		return r.OwnKey && !r.Replays // only the provider knows whether it has kept that failure
	case !r.Library || r.Terms.Safety != effect.Idempotent || earlier.Open():
		return true
	}
	return earlier.State == effect.Unknown && earlier.Digest == now.Digest // some libraries sign each attempt inside its body
}

// checkRetry rejects what the ruling about an earlier effect does not allow. An effect belongs to
// the lease that it began under: an effect of another lease is reconciled, not retried. If the
// authority confirms each effect, it has confirmed one attempt only.
func checkRetry(r effect.Ruling, earlier, now effect.Effect, t ownership.Term) *gate.Refusal {
	switch {
	case r.Next == effect.Anew:
		return nil
	case earlier.Digest != now.Digest:
		return &gate.Refusal{Code: gate.CodeKeyConflict, Detail: "effect " + earlier.ID + " used this idempotency key for another request"}
	case r.Next == effect.Stands:
		return nil
	case r.Next == effect.Wait:
		return &gate.Refusal{Code: gate.CodeEffectRunning, Detail: "effect " + earlier.ID + " is still running"}
	case r.Next != effect.Repeat:
		return unknownOutcomeRefusal(earlier, r.Why)
	case earlier.Lease != t.Lease:
		return unknownOutcomeRefusal(earlier, "it began under lease "+earlier.Lease+", an earlier hold: once you know, go on with a new key")
	case t.Confirm:
		return unknownOutcomeRefusal(earlier, "the scope has each effect confirmed, for one attempt")
	}
	return nil
}

func unknownOutcomeRefusal(earlier effect.Effect, why string) *gate.Refusal {
	return &gate.Refusal{
		Code:   gate.CodeEffectUnknown,
		Detail: "effect " + earlier.ID + " has an unknown outcome (" + earlier.Reason + "): check the service before you retry; " + why,
	}
}
