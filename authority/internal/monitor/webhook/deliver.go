package webhook

import (
	"context"
	"time"

	"go.uber.org/zap"
)

const (
	maxBackoff    = 30 * time.Second
	maxRetryAfter = 5 * time.Minute
)

// deliverNext sends at most one message, and reports whether more work may be waiting.
func (s *Sender) deliverNext(ctx context.Context, to Endpoint) (more bool, err error) {
	// A shutdown lets the attempt end and stores its result. Otherwise it would cause a duplicate, or
	// leave a claim behind.
	postCtx, cancelPost := s.extendContext(ctx, stopGrace)
	defer cancelPost()
	storeCtx, cancelStore := s.extendContext(ctx, 2*stopGrace)
	defer cancelStore()

	var r round
	if err := s.withStore(storeCtx, func(ctx context.Context) (err error) {
		r, err = s.claimNext(ctx, to)
		return err
	}); err != nil {
		return false, err
	}
	s.reportDropped(to, r.expired, expiredReason)
	if len(r.events) == 0 {
		return r.more, nil
	}
	s.attemptDelivery(postCtx, to, r)
	return true, s.withStore(storeCtx, func(ctx context.Context) error {
		swapped, err := s.swapCursor(ctx, r.cursor)
		if err == nil && !swapped {
			s.cfg.Log.Warn("the claim of a webhook was lost: the message may be sent again", zap.String("webhook", to.name), zap.String("id", r.id))
		}
		return err
	})
}

// attemptDelivery posts the message of a round, and notes the result in its cursor.
func (s *Sender) attemptDelivery(ctx context.Context, to Endpoint, r round) {
	c, began := r.cursor, s.core.Clock.Boot()
	failure := s.postMessage(ctx, to, r.id, r.payload)
	took := s.core.Clock.Boot().Sub(began)
	c.Now = c.Now.Add(took)
	switch {
	case failure == nil:
		s.attempts.WithLabelValues(to.name, resultDelivered).Inc()
		c.DeliveredAt, c.Took = c.Now, took
	case ctx.Err() != nil: // another replica may continue at once
		c.NotBefore = time.Time{}
		return
	case failure.gone:
		s.attempts.WithLabelValues(to.name, resultFailed).Inc()
		c.scheduleRetry(failure)
		c.Disabled = true
		s.cfg.Log.Error("a webhook is disabled, because its receiver has responded with 410. Events wait for a day: correct url_file, and reload",
			zap.String("webhook", to.name), zap.String("id", r.id))
		return
	case failure.rejected && c.hasSentAhead():
		c.DroppedAt, c.DropReason = c.Now, "a later one was accepted, and for this one "+failure.reason
		s.reportDropped(to, r.events, c.DropReason)
	default:
		s.attempts.WithLabelValues(to.name, resultFailed).Inc()
		delay := c.scheduleRetry(failure)
		s.cfg.Log.Warn("a webhook delivery failed", zap.String("webhook", to.name), zap.String("id", r.id),
			zap.String("reason", failure.reason), zap.Int("failures", c.Failures), zap.Duration("retry_in", delay))
		if failure.rejected && s.sendAhead(ctx, to, r) {
			c.NotBefore = time.Time{} // one more attempt decides, because the receiver may have just recovered
		}
		return
	}
	c.clearFailures()
	c.moveTo(r.events[len(r.events)-1].line)
}

// scheduleRetry records a failure, and returns the time until the next attempt.
func (c *cursor) scheduleRetry(failure *deliveryError) time.Duration {
	delay := max(min(time.Second<<min(c.Failures, 10), maxBackoff), min(failure.retryAfter, maxRetryAfter))
	c.Failures++
	c.Error = failure.reason
	c.NotBefore = c.Now.Add(delay)
	if failure.rejected {
		c.Rejections++
	}
	return delay
}

func (s *Sender) reportDropped(to Endpoint, events []*event, reason string) {
	for _, ev := range events {
		s.attempts.WithLabelValues(to.name, resultDropped).Inc()
		s.cfg.Log.Error("dropped a webhook event", zap.String("webhook", to.name), zap.String("reason", reason),
			zap.String("event", ev.kind), zap.String("scope", ev.line.Scope), zap.Time("at", ev.line.At))
	}
}
