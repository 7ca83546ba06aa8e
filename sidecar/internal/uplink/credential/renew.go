package credential

import (
	"context"
	"crypto/x509"
	"math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v4"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const (
	// maxCheckInterval bounds the sleep of the loop. Its timer does not advance while the machine
	// sleeps, but the certificate keeps aging.
	maxCheckInterval = time.Hour
	// earlyRenewalJitter spreads the renewals that the authority asks a fleet for.
	earlyRenewalJitter = 30 * time.Second
	// minRenewalGap keeps a node whose replicas issue by different CAs for a while from
	// renewing at each of them in turn.
	minRenewalGap = time.Minute
	// minRenewalAge bounds the load of early renewals. Only a certificate that would not last is renewed sooner.
	minRenewalAge = 24 * time.Hour
	// renewTimeout bounds one attempt, the wait for a connection included.
	renewTimeout = time.Minute

	firstRetry   = 5 * time.Second
	longestRetry = 10 * time.Minute
	// longestTokenRetry suits a certificate that may last only minutes.
	longestTokenRetry = 30 * time.Second
)

// renewalTime is when a certificate is renewed. Up to a thirtieth of its life is added, so that nodes
// enrolled together do not renew together.
//
// A machine can be off for what is left, so a certificate of 30 days is renewed after 3. One that needs an
// identity token is renewed late, because a CI job may have no fresh token. It can be replaced after its expiry.
func renewalTime(leaf *x509.Certificate) time.Time {
	issued := identity.IssuedAt(leaf)
	life := leaf.NotAfter.Sub(issued)
	at := identity.RenewAt(leaf)
	early := issued.Add(max(life/10, minRenewalAge))
	if early.Before(at) && !identity.RenewsByToken(leaf) {
		at = early
	}
	return at.Add(rand.N(life/30 + 1))
}

// RenewSoon asks for a renewal before its time: the authority has a new CA.
func (c *Credential) RenewSoon() {
	c.mu.Lock()
	at := c.cfg.Clock.Now().Add(rand.N(earlyRenewalJitter))
	if earliest := identity.IssuedAt(c.pair.Leaf).Add(minRenewalGap); at.Before(earliest) {
		at = earliest
	}
	if at.Before(c.dueAt) {
		c.dueAt = at
	}
	c.mu.Unlock()
	select {
	case c.soon <- struct{}{}:
	default:
	}
}

// Run renews the certificate until ctx ends. After each renewal it calls
// redial, so that the next connection shows the new one.
func (c *Credential) Run(ctx context.Context, from Issuer, redial func()) error {
	if c.hasConfiguredCertificate() {
		return nil
	}
	pause := clock.NewBackoff(firstRetry, longestRetry, 0.5)
	timer := c.cfg.Clock.NewTimer(c.timeUntilRenewal())
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C():
		case <-c.soon:
		}
		wait := c.timeUntilRenewal()
		if wait <= 0 {
			wait = c.tryRenew(ctx, from, redial, pause)
		}
		timer.Reset(min(wait, maxCheckInterval))
	}
}

func (c *Credential) timeUntilRenewal() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return min(c.dueAt.Sub(c.cfg.Clock.Now()), maxCheckInterval)
}

// tryRenew makes one attempt and returns how long to wait for the next check.
func (c *Credential) tryRenew(ctx context.Context, from Issuer, redial func(), pause backoff.BackOff) time.Duration {
	bounded, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	byToken := c.renewsByToken()
	if byToken {
		from = c.enrol // it needs no connection, so it also replaces a certificate that has expired
	}
	if err := c.obtainCertificate(bounded, from); err != nil {
		if ctx.Err() != nil {
			return 0
		}
		wait := pause.NextBackOff()
		if byToken && wait > longestTokenRetry {
			wait = longestTokenRetry - rand.N(longestTokenRetry/2)
		}
		c.metrics.renewals.WithLabelValues("failed").Inc()
		c.cfg.Log.Warn("node certificate not renewed", zap.String("node", c.cfg.Node),
			zap.Duration("expires_in", c.remainingValidity().Round(time.Second)), zap.Duration("retry_in", wait), zap.Error(err))
		c.postponeRenewal(wait)
		return wait
	}
	pause.Reset()
	c.metrics.renewals.WithLabelValues("renewed").Inc()
	c.cfg.Log.Info("node certificate renewed", zap.String("node", c.cfg.Node), zap.Duration("expires_in", c.remainingValidity().Round(time.Second)))
	redial()
	if c.timeUntilRenewal() <= 0 { // this clock is ahead of the authority's, so each new certificate looks old
		c.postponeRenewal(min(minRenewalAge, c.remainingValidity()/2))
	}
	return c.timeUntilRenewal()
}

func (c *Credential) renewsByToken() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return identity.RenewsByToken(c.pair.Leaf)
}

func (c *Credential) postponeRenewal(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dueAt = c.cfg.Clock.Now().Add(d)
}
