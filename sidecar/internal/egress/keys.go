package egress

import (
	"sync"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Past is what a journal knows of the keys that callers used.
type Past interface {
	Find(scope, provider, key string) (effect.Effect, bool)
}

// Keys lets one execution of a caller's key through (I7). Use NewKeys.
type Keys struct {
	past  Past
	clock clock.Clock

	mu      sync.Mutex
	running map[callID]struct{}
}

// callID is a caller's key where it counts.
type callID struct{ scope, provider, key string }

// NewKeys returns Keys before this journal.
func NewKeys(past Past, c clock.Clock) *Keys {
	return &Keys{past: past, clock: c, running: map[callID]struct{}{}}
}

// Take lets e begin, which has its caller's key. Where the table of repeats allows
// another attempt of an Unknown one, e becomes that effect. Where the outcome of
// an earlier one is the answer, that is returned, and nothing begins. free is to
// be called when e has its outcome.
//
// What failed is the answer to a key of the caller's own. A client library that
// tries again after that, a throttled call for example, wants it done.
func (k *Keys) Take(e *effect.Effect, own bool, terms effect.Terms, t ownership.Term) (free func(), stands *effect.Effect, refused *gate.Refusal) {
	if e.Key == "" {
		return func() {}, nil, nil
	}
	id := callID{e.Scope.String(), e.Provider, e.Key}
	k.mu.Lock()
	defer k.mu.Unlock()
	if earlier, known := k.past.Find(id.scope, id.provider, id.key); known && (own || earlier.State != effect.Failed) {
		r := effect.Again(earlier, terms, effect.Probe{}, k.clock.Now())
		if refused := judge(r, earlier, *e, t); refused != nil {
			return nil, nil, refused
		}
		switch r.Next {
		case effect.Stands:
			return nil, &earlier, nil
		case effect.Repeat:
			e.ID, e.StartedAt, e.Repeats = earlier.ID, earlier.StartedAt, earlier.Repeats+1
		default: // the key is free again
		}
	}
	if _, running := k.running[id]; running {
		return nil, nil, &gate.Refusal{Code: gate.CodeEffectRunning, Detail: "another request with this idempotency key is running"}
	}
	k.running[id] = struct{}{}
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.running, id)
	}, nil, nil
}

// judge refuses what the ruling about an earlier effect does not allow. An effect
// stays with the lease that it began under: what another one left behind is
// reconciled, not repeated. Where the authority confirms each effect, it has
// confirmed one attempt.
func judge(r effect.Ruling, earlier, now effect.Effect, t ownership.Term) *gate.Refusal {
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
		return unknown(earlier, r.Why)
	case earlier.Lease != t.Lease:
		return unknown(earlier, "it began under lease "+earlier.Lease+", an earlier hold: once you know, go on with a new key")
	case t.Confirm:
		return unknown(earlier, "the scope has each effect confirmed, for one attempt")
	}
	return nil
}

func unknown(earlier effect.Effect, why string) *gate.Refusal {
	return &gate.Refusal{Code: gate.CodeEffectUnknown,
		Detail: "effect " + earlier.ID + " has an unknown outcome (" + earlier.Reason + "): check the service before you retry; " + why}
}
