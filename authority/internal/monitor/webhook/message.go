package webhook

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	maxListedWaiters  = 10
	maxCountedWaiters = 100
)

// message is the body in the format json. Receivers depend on it: only add fields.
type message struct {
	ID        string    `json:"id"`
	Type      string    `json:"type"`
	Timestamp time.Time `json:"timestamp"`
	Site      string    `json:"site,omitempty"`
	Scope     string    `json:"scope"`
	Action    string    `json:"action"`
	Actor     string    `json:"actor"`
	Cause     string    `json:"cause"`
	// Epoch is sent as a string, because it is too large for the integers of JavaScript.
	Epoch  int64  `json:"epoch,string"`
	Holder *job   `json:"holder,omitempty"`
	Page   string `json:"page,omitempty"`
	// Waiting counts up to maxCountedWaiters.
	Waiting int   `json:"waiting"`
	Waiters []job `json:"waiters"`
	// State is the state of the scope at this attempt. A domain has none.
	State string `json:"state,omitempty"`

	// DeviceState and DeviceReason describe a device of the inventory at this attempt.
	DeviceState  string `json:"device_state,omitempty"`
	DeviceReason string `json:"device_reason,omitempty"`

	// NextStep tells users what to do about the event blocked.
	NextStep string `json:"next_step,omitempty"`
	// Prevention names the setting that prevents a repeat of that event.
	Prevention string `json:"prevention,omitempty"`
}

// job is a holder or a waiter.
type job struct {
	Name string `json:"name"`
	Node string `json:"node,omitempty"`
	By   string `json:"by,omitempty"`
	Link string `json:"link,omitempty"`

	Shared bool `json:"shared,omitempty"`

	// KeptBy and KeptUntil are set for a keep: the holder whose release has made it, and its limit.
	KeptBy    string    `json:"kept_by,omitempty"`
	KeptUntil time.Time `json:"kept_until,omitzero"`
}

func newJob(h lease.Holder, node string, o lease.Origin, isShared bool) job {
	return job{Name: h.String(), Node: node, By: o.By, Link: o.Link, Shared: isShared}
}

// buildMessage adds the holder, the waiters and the present state of the scope to an event.
func (s *Sender) buildMessage(ctx context.Context, ev *event) (*message, error) {
	line := ev.line
	m := &message{
		ID:        s.messageID(line),
		Type:      ev.kind,
		Timestamp: line.At.UTC(),
		Site:      s.cfg.Site,
		Scope:     line.Scope,
		Action:    line.Action,
		Actor:     line.Actor,
		Cause:     line.Reason,
		Epoch:     int64(line.Epoch),
		Waiters:   []job{},
	}
	if ev.scope.IsZero() {
		m.Cause, m.Page = line.Action+": "+line.Reason, s.pageURL("/sites")
		if ev.kind == eventBlocked {
			m.NextStep = lease.AskOperator
		}
		return m, nil
	}
	if ev.isLeaseEnd() {
		m.Cause = strings.TrimSuffix(fmt.Sprintf("the lease ended (%s): %s", strings.TrimPrefix(line.Action, auditaction.LeasePrefix), line.Reason), ": ")
		m.Cause = cmp.Or(ev.blockReason, m.Cause)
	}
	view, err := s.cfg.Core.Scope(ctx, ev.scope)
	if err != nil {
		return nil, err
	}
	m.State = strings.TrimSuffix(string(cmp.Or(view.Record.State, lease.Open)), "-for-reconciliation")
	m.Page = s.pageURL("/scope?s=" + url.QueryEscape(line.Scope))
	if m.Holder, err = s.readHolder(ctx, ev); err != nil {
		return nil, err
	}
	err = s.addNextStep(ctx, m, ev, view)
	if err != nil {
		return nil, err
	}
	return m, errors.Join(s.addWaiters(ctx, m, ev), s.addDeviceState(ctx, m, ev))
}

func (s *Sender) addDeviceState(ctx context.Context, m *message, ev *event) error {
	d, err := operator.New(s.cfg.Core).ReadStoredDevice(ctx, ev.scope)
	if d != nil {
		m.DeviceState, m.DeviceReason = string(d.State), d.Reason
	}
	return err
}

// readHolder returns the lease that the line names, or else the last one if it was held at that time.
func (s *Sender) readHolder(ctx context.Context, ev *event) (*job, error) {
	l, err := s.readLease(ctx, ev)
	if err != nil || l.ID == "" {
		return nil, err
	}
	wasHeld := l.State != lease.Ended || !l.EndedAt.Before(ev.line.At)
	if l.ID != ev.line.Lease && (!wasHeld || ev.kind == eventReopened) {
		return nil, nil
	}
	holder := newJob(l.Holder, l.Node, l.Origin, l.IsShared())
	if l.IsKeep() {
		holder.KeptUntil = l.MaxUntil.UTC()
	}
	if maker := l.KeptBy(); maker.ID != "" {
		holder.KeptBy = maker.String()
	}
	return &holder, nil
}

// addWaiters lists the requests that waited for the scope at the time of the event, by its name or by its labels.
func (s *Sender) addWaiters(ctx context.Context, m *message, ev *event) error {
	waiters, err := s.readQueueAt(ctx, ev.scope, ev.line.At, maxCountedWaiters)
	if err != nil {
		return err
	}
	inv, rules := s.cfg.Core.Inventory(), s.cfg.Core.DeviceRules()
	if d := inv.Find(ev.scope); d != nil {
		byLabel, err := s.readQueueAt(ctx, inv.QueueOf(d), ev.line.At, coordinator.MostAhead)
		if err != nil {
			return err
		}
		byLabel = slices.DeleteFunc(byLabel, func(w waitqueue.Waiter) bool { return !rules.CouldServe(d, w) })
		waiters = append(waiters, byLabel...)
		slices.SortStableFunc(waiters, func(a, b waitqueue.Waiter) int { return a.Key().Compare(b.Key()) })
	}
	m.Waiting = min(len(waiters), maxCountedWaiters)
	for _, w := range waiters[:min(len(waiters), maxListedWaiters)] {
		m.Waiters = append(m.Waiters, newJob(w.Holder, w.Node, w.Origin, w.Options.Shared))
	}
	return nil
}

// readQueueAt returns a queue as it was. The present one would lack the requests that were rejected because the
// scope was blocked.
func (s *Sender) readQueueAt(ctx context.Context, sc scope.Scope, at time.Time, limit int) ([]waitqueue.Waiter, error) {
	found, err := s.core.Store.Waiters(ctx, store.WaiterFilter{Scope: sc, Ended: true, AsOf: at.Add(-time.Microsecond), Limit: limit})
	return slices.DeleteFunc(found, func(w waitqueue.Waiter) bool { return !coordinator.WasQueuedAt(w, at) }), err
}

func (s *Sender) pageURL(path string) string {
	if s.cfg.DashboardURL == "" {
		return ""
	}
	return s.cfg.DashboardURL + path
}

// messageID is the same on all replicas. It does not depend on the number of the line: a restore
// reuses numbers, and a recovery writes lost lines again under new ones.
func (s *Sender) messageID(line store.AuditLine) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %s %s %s %d", s.core.Sealer.Authority, line.At.UnixMicro(), line.Action, line.Scope, line.Lease, line.Epoch))
	return fmt.Sprintf("msg_%x", sum[:16])
}
