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
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// TokenSigner has the authority sign a token that states the grant of a hold.
type TokenSigner interface {
	// SignToken returns the signed token, and how long it is valid from the start of the call.
	SignToken(ctx context.Context, t ownership.Term) (token string, valid time.Duration, err error)
}

// signedToken returns the signed token of a lease, or "" for a provider that wants
// none. Without one nothing is sent: the provider would refuse it.
func (p *Proxy) signedToken(c call, t ownership.Term) (string, *gate.Refusal) {
	if !c.upstream.provider.FencingSignature {
		return "", nil
	}
	token, err := p.tokens.getOrFetch(t)
	if err == nil {
		return token, nil
	}
	p.cfg.Log.Warn("no signed token",
		zap.Stringer("scope", t.Scope), zap.String("node", p.cfg.Node), zap.Stringer("epoch", t.Epoch), zap.Error(err))
	return "", &gate.Refusal{
		Code:       gate.CodeUncertain,
		Term:       t,
		Unanswered: egress.IsUnanswered(err),
		Detail:     "the provider requires a signed token, and the authority signed none; nothing was sent",
	}
}

// tokenCache keeps one signed token for each lease, and renews it in the second half of its
// lifetime.
type tokenCache struct {
	signer   TokenSigner
	clock    clock.Clock
	timeout  time.Duration
	fetching singleflight.Group

	mu      sync.Mutex
	byLease map[string]cachedToken
}

type cachedToken struct {
	text       string
	fresh, end boottime.Instant
}

func newTokenCache(cfg Config) *tokenCache {
	return &tokenCache{signer: cfg.Signer, clock: cfg.Clock, timeout: cfg.TTL / 4, byLease: map[string]cachedToken{}}
}

func (k *tokenCache) getOrFetch(t ownership.Term) (string, error) {
	k.mu.Lock()
	cached := k.byLease[t.Lease]
	k.mu.Unlock()
	if k.clock.Boot().Before(cached.fresh) {
		return cached.text, nil
	}
	text, err, _ := k.fetching.Do(t.Lease, func() (any, error) { return k.fetchToken(t) })
	if err == nil {
		return text.(string), nil
	}
	if k.clock.Boot().Before(cached.end) {
		return cached.text, nil
	}
	return "", err
}

// fetchToken counts the lifetime from before the request, and leaves a quarter of it for the
// provider's clock.
func (k *tokenCache) fetchToken(t ownership.Term) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), k.timeout)
	defer cancel()
	now := k.clock.Boot()
	text, valid, err := k.signer.SignToken(ctx, t)
	if err != nil {
		return "", err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, old := range k.byLease { // drops expired tokens
		if !now.Before(old.end) {
			delete(k.byLease, id)
		}
	}
	k.byLease[t.Lease] = cachedToken{text: text, fresh: now.Add(valid / 2), end: now.Add(valid * 3 / 4)}
	return text, nil
}
