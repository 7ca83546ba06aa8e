package webhook

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

// Status is what the replicas have stored about the deliveries of one webhook. Replicas of other
// versions read it: only add fields. Its times are of the store's clock.
type Status struct {
	UpdatedAt time.Time `json:"updated_at,omitzero"`
	NotBefore time.Time `json:"not_before,omitzero"` // the end of a claim or of a backoff

	Failures   int    `json:"failures,omitzero"`   // attempts in a row
	Rejections int    `json:"rejections,omitzero"` // those of them that the receiver rejected for their body
	Error      string `json:"error,omitzero"`      // of the last attempt
	// SentAhead is the audit line of a later event that the receiver has accepted while it rejected an
	// earlier one. So it works, and what it rejects before that line is dropped.
	SentAhead int64 `json:"sent_ahead,omitzero"`

	Disabled bool `json:"disabled,omitzero"` // by the status 410, until a replica starts or reloads

	DeliveredAt time.Time     `json:"delivered_at,omitzero"`
	Took        time.Duration `json:"took,omitzero"` // of that delivery

	DroppedAt  time.Time `json:"dropped_at,omitzero"` // when an event was last dropped
	DropReason string    `json:"drop_reason,omitzero"`
}

func (s *Status) clearFailures() {
	s.Failures = 0
	s.Rejections = 0
	s.Error = ""
	s.NotBefore = time.Time{}
}

// cursor is a stored cursor with its state decoded.
type cursor struct {
	store.WebhookCursor
	Status
}

func (c *cursor) moveTo(line store.AuditLine) { c.Through, c.ThroughAt = line.Seq, line.At }

// isDue reports whether neither a claim nor a backoff is pending. A time that is too far ahead was
// written before the clock was set back.
func (c *cursor) isDue() bool {
	left := c.NotBefore.Sub(c.Now)
	return left <= 0 || left > 2*maxRetryAfter
}

func (s *Sender) readCursor(ctx context.Context, name string) (*cursor, error) {
	stored, err := s.core.Store.ReadWebhookCursor(ctx, name)
	c := &cursor{WebhookCursor: stored}
	if err == nil && stored.State != "" {
		err = json.Unmarshal([]byte(stored.State), &c.Status)
	}
	if err != nil {
		return nil, fmt.Errorf("read cursor: %w", err)
	}
	return c, nil
}

// enableWebhook makes the cursor of a new webhook, and lets a disabled one send again.
func (s *Sender) enableWebhook(ctx context.Context, name string) error {
	for {
		c, err := s.readCursor(ctx, name)
		if err != nil || !c.Disabled {
			return err
		}
		c.Disabled = false
		c.clearFailures()
		swapped, err := s.swapCursor(ctx, c)
		if err != nil || swapped {
			return err
		}
	}
}

// swapCursor stores c, and reports false if another replica was faster.
func (s *Sender) swapCursor(ctx context.Context, c *cursor) (bool, error) {
	c.UpdatedAt = c.Now
	state, err := json.Marshal(c.Status)
	if err != nil {
		return false, err
	}
	c.State = string(state)
	swapped, err := s.core.Store.SwapWebhookCursor(ctx, c.WebhookCursor)
	if err != nil {
		return false, fmt.Errorf("store cursor: %w", err)
	}
	c.Version++
	return swapped, nil
}
