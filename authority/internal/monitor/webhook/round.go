package webhook

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/store"
)

const (
	linesPerRound = 1000
	claimTime     = 2 * requestTimeout

	maxEventAge   = 24 * time.Hour
	expiredReason = "it was older than a day"

	// resumeWindow is how far back an unused webhook resumes. It covers the start of the replica,
	// which blocks scopes if the database was restored.
	resumeWindow = 5 * time.Minute
)

// round is one pass over the lines after a cursor. It yields at most one message.
type round struct {
	cursor  *cursor
	expired []*event // dropped for their age
	more    bool     // lines may be left

	events  []*event // of the message: none, one, or those of a summary
	id      string
	payload any
	later   *round // is sent if the receiver rejects this message again; it has no cursor
}

// claimNext moves the cursor up to the next event, and claims it. The round is empty if the cursor
// is not due, or if another replica was faster.
func (s *Sender) claimNext(ctx context.Context, to Endpoint) (round, error) {
	c, err := s.readCursor(ctx, to.name)
	if err != nil || !c.isDue() {
		return round{}, err
	}
	began := s.core.Clock.Boot()
	lines, err := s.core.Store.SettledAudit(ctx, c.Through, linesPerRound)
	if err != nil {
		return round{}, fmt.Errorf("read audit log: %w", err)
	}
	if len(lines) == 0 {
		return round{}, nil
	}
	r := round{cursor: c, more: len(lines) == linesPerRound}
	if c.Now.Sub(c.UpdatedAt) > maxEventAge && c.Now.Sub(lines[0].At) > maxEventAge {
		err = s.skipBacklog(ctx, to, &r)
	} else if err = s.collectEvents(ctx, to, &r, lines); err == nil {
		err = s.buildPayload(ctx, to, &r)
	}
	if err == nil && r.mayBeUndeliverable() {
		r.later, err = s.pickLaterMessage(ctx, to, r, lines)
	}
	if err != nil {
		return round{}, fmt.Errorf("read event: %w", err)
	}
	c.Now = c.Now.Add(s.core.Clock.Boot().Sub(began))
	switch {
	case len(r.events) == 0: // an event that failed is too old by now, or no longer wanted
		c.clearFailures()
	case c.Disabled: // later rounds only drop what has become too old
		c.NotBefore = c.Now.Add(maxBackoff)
		r.events, r.more = nil, false
	default:
		c.NotBefore = c.Now.Add(claimTime)
	}
	if swapped, err := s.swapCursor(ctx, c); err != nil || !swapped {
		return round{}, err
	}
	return r, nil
}

// skipBacklog resumes a webhook that no replica has served for a day: it was removed and added again,
// or its cursor is from an old backup.
func (s *Sender) skipBacklog(ctx context.Context, to Endpoint, r *round) error {
	until := r.cursor.Now.Add(-resumeWindow)
	last, err := s.core.Store.FindAudit(ctx, store.AuditFilter{Until: until}, nil, 1)
	r.more = true
	if err == nil && len(last) > 0 && last[0].Seq > r.cursor.Through {
		r.cursor.moveTo(last[0])
		s.cfg.Log.Warn("a webhook was unused for more than a day, and skips old events", zap.String("webhook", to.name), zap.Time("until", until))
	}
	return err
}

// collectEvents moves the cursor past the lines that need no message, and collects the next event
// with those that may share its message. On a slow store it stops early, so that the progress is
// stored before the timeout.
func (s *Sender) collectEvents(ctx context.Context, to Endpoint, r *round, lines []store.AuditLine) error {
	c, began := r.cursor, s.core.Clock.Boot()
	for _, line := range lines {
		ev, err := s.readEvent(ctx, to, line)
		switch {
		case err != nil:
			return err
		case ev == nil || line.Seq == c.SentAhead:
		case len(r.events) == 0 && c.Now.Sub(line.At) > maxEventAge:
			r.expired = append(r.expired, ev)
			c.DroppedAt = c.Now
			c.DropReason = expiredReason
		case len(r.events) > 0 && ev.kind != r.events[0].kind:
			return nil
		default:
			r.events = append(r.events, ev)
			if to.format != formatSlack || (ev.kind != eventBlocked && ev.kind != eventReopened) {
				return nil
			}
		}
		if len(r.events) == 0 {
			c.moveTo(line)
		}
		if s.core.Clock.Boot().Sub(began) > storeTimeout/10 {
			r.more = true
			break
		}
	}
	return nil
}

// buildPayload makes the message of a round. Too few events for a summary are sent one by one.
func (s *Sender) buildPayload(ctx context.Context, to Endpoint, r *round) error {
	if len(r.events) == 0 {
		return nil
	}
	first, err := s.buildMessage(ctx, r.events[0])
	if err != nil {
		return err
	}
	r.id = first.ID
	switch {
	case to.format == formatJSON:
		r.payload = first
	case len(r.events) > maxSeparateMessages:
		r.payload = summarizeForSlack(first, r.events, s.pageURL("/blocked"))
	default:
		r.events, r.payload = r.events[:1], first.toSlack()
	}
	return nil
}
