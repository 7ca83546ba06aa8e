package proxy

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/singleflight"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Voucher has the authority state in a signed token what a hold was granted.
type Voucher interface {
	// Vouch returns the token, and for how long it counts from the call on.
	Vouch(ctx context.Context, t ownership.Term) (token string, valid time.Duration, err error)
}

// vouch returns the signed token for a call, or "" for a provider that wants
// none. Without one nothing is sent: the provider would refuse it.
func (p *Proxy) vouch(c call, permit gate.Permit) (string, *gate.Refusal) {
	t := permit.Term()
	if !c.upstream.provider.FencingSignature || t.Grant.Fence == ownership.FenceNone {
		return "", nil
	}
	token, err := p.tokens.of(t)
	if err == nil {
		return token, nil
	}
	p.cfg.Log.Warn("no signed token", zap.Stringer("scope", t.Scope), zap.String("node", p.cfg.Node), zap.Stringer("epoch", t.Epoch), zap.Error(err))
	return "", &gate.Refusal{
		Code: gate.CodeUncertain, Term: t, Detail: "the provider requires a signed token, and the authority signed none; nothing was sent",
	}
}

// tokens keeps them for each lease, and has a new one made in the second half of
// the time of the former.
type tokens struct {
	voucher Voucher
	clock   clock.Clock
	timeout time.Duration
	asking  singleflight.Group

	mu      sync.Mutex
	byLease map[string]signedToken
}

type signedToken struct {
	text       string
	fresh, end boottime.Instant
}

func newTokens(cfg Config) *tokens {
	return &tokens{voucher: cfg.Voucher, clock: cfg.Clock, timeout: cfg.TTL / 4, byLease: map[string]signedToken{}}
}

func (k *tokens) of(t ownership.Term) (string, error) {
	k.mu.Lock()
	have := k.byLease[t.Lease]
	k.mu.Unlock()
	if k.clock.Boot().Before(have.fresh) {
		return have.text, nil
	}
	text, err, _ := k.asking.Do(t.Lease, func() (any, error) { return k.ask(t) })
	if err == nil {
		return text.(string), nil
	}
	if k.clock.Boot().Before(have.end) {
		return have.text, nil
	}
	return "", err
}

// ask counts the time from before the question, and leaves a quarter of it for
// the provider's clock.
func (k *tokens) ask(t ownership.Term) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
	defer cancel()
	now := k.clock.Boot()
	text, valid, err := k.voucher.Vouch(ctx, t)
	if err != nil {
		return "", err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, old := range k.byLease { // of leases that are long over
		if !now.Before(old.end) {
			delete(k.byLease, id)
		}
	}
	k.byLease[t.Lease] = signedToken{text, now.Add(valid / 2), now.Add(valid * 3 / 4)}
	return text, nil
}
