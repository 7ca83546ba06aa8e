package webhook

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
)

// A receiver may reject one message for its body, or all of them while it is broken: Mattermost responds
// with 400 while its database is away. Only a later message can tell which it is.

const (
	// maxRejections is how often a message is rejected before a later one is tried.
	maxRejections = 3
	// maxLaterEvents is how many later events are tried in turn. The next one may be undeliverable too.
	maxLaterEvents = 10
)

// hasSentAhead reports whether the receiver has accepted an event after the next one.
func (c *cursor) hasSentAhead() bool { return c.SentAhead > c.Through }

func (r round) mayBeUndeliverable() bool {
	return len(r.events) > 0 && r.cursor.Rejections+1 >= maxRejections && !r.cursor.hasSentAhead()
}

// pickLaterMessage returns nil if no event follows those of r.
func (s *Sender) pickLaterMessage(ctx context.Context, to Endpoint, r round, lines []store.AuditLine) (*round, error) {
	last, began := r.events[len(r.events)-1].line, s.core.Clock.Boot()
	var events []*event
	for _, line := range lines {
		if line.Seq <= last.Seq {
			continue
		}
		ev, err := s.readEvent(ctx, to, line)
		if err != nil {
			return nil, err
		}
		if ev != nil {
			events = append(events, ev)
		}
		if len(events) == maxLaterEvents || s.core.Clock.Boot().Sub(began) > storeTimeout/10 {
			break
		}
	}
	if len(events) == 0 {
		return nil, nil
	}
	turn := r.cursor.Rejections + 1 - maxRejections
	later := &round{events: []*event{events[turn%len(events)]}}
	return later, s.buildPayload(ctx, to, later)
}

// sendAhead reports whether the receiver has accepted the later message of a round.
func (s *Sender) sendAhead(ctx context.Context, to Endpoint, r round) bool {
	if r.later == nil {
		return false
	}
	if s.postMessage(ctx, to, r.later.id, r.later.payload) != nil {
		s.attempts.WithLabelValues(to.name, resultFailed).Inc()
		return false
	}
	s.attempts.WithLabelValues(to.name, resultDelivered).Inc()
	r.cursor.SentAhead = r.later.events[0].line.Seq
	return true
}
