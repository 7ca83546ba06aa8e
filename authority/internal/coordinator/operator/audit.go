package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/internal/monitor/audit"
	"github.com/forgeyard/concurrency/authority/internal/monitor/audit/chain"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Limits of the audit list.
const (
	defaultAudit = 100
	maxActions   = 32
	// MaxAuditTotal is where the list stops counting. Such a total means at least so many.
	MaxAuditTotal = 100_000
)

// AuditQuery selects lines of the audit log.
type AuditQuery struct {
	// Scope is a scope, a pattern, or the attempt that has an idempotency key. "*" is everything
	// that the user may see. Empty is the same with any other filter. Without one it is the
	// lines about nodes, join tokens and sites, which are for administrators of all tenants.
	Scope        string
	Since, Until time.Time // Since <= time < Until; zero: no bound
	By           store.Actors
	Actor        string   // as in the log, or the name of a user
	Actions      []string // any of them
	Node         string
	Search       string // a part of scope, node or actor
	Page         page.Request
}

// Audit lists who did what, newest first. A page has 100 lines unless the query names a limit.
func (c *Coordinator) Audit(ctx context.Context, p access.Operator, q AuditQuery) (page.Of[store.AuditLine], error) {
	var none page.Of[store.AuditLine]
	f, err := c.buildAuditFilter(ctx, p, q)
	if err != nil {
		return none, err
	}
	tooSlow := &page.SlowSearchError{
		Field:  "since",
		Value:  formatOptionalTime(q.Since),
		Advice: "give a later time, one scope, or ask only for the entries of operators",
	}
	found, err := page.LimitSearch(ctx, tooSlow, func(ctx context.Context) (page.Of[store.AuditLine], error) { return c.readAuditPage(ctx, q, f) })
	if err != nil {
		return none, err
	}
	view := ViewOf(p)
	for i, line := range found.Rows {
		found.Rows[i].Audit = view.Audit(line.Audit)
	}
	return found, nil
}

func (c *Coordinator) readAuditPage(ctx context.Context, q AuditQuery, f store.AuditFilter) (none page.Of[store.AuditLine], _ error) {
	// The times are no part of the name: "2h ago" is another time for each page.
	list := page.Named("audit", q.Scope, q.By, q.Actor, q.Actions, q.Node, q.Search, q.hasFilters())
	r := q.Page.Within(defaultAudit, coordinator.MaxRows)
	after, err := list.After[store.AuditKey](r.Token)
	if err != nil {
		return none, err
	}
	lines, err := c.core.AuditLog().Search(ctx, f, after, r.Limit+1)
	if err != nil {
		return none, err
	}
	freezes, err := c.findCoveringFreezes(ctx, f)
	if err != nil {
		return none, err
	}
	for _, line := range freezes {
		if after == nil || f.Compare(*after, line.Key()) < 0 {
			lines = append(lines, line)
		}
	}
	slices.SortFunc(lines, func(a, b store.AuditLine) int { return f.Compare(a.Key(), b.Key()) })
	found := page.FromRows(list, lines, r.Limit, 0, store.AuditLine.Key)
	return page.WithTotal(ctx, found, r, func(ctx context.Context, most int) (int, error) {
		most = cmp.Or(most, MaxAuditTotal)
		n, err := c.core.AuditLog().Count(ctx, f, most)
		return min(n+len(freezes), most), err
	})
}

// findCoveringFreezes returns the lines that a filter for one scope misses, because a pattern has frozen the scope.
// The index of decisions finds them.
func (c *Coordinator) findCoveringFreezes(ctx context.Context, f store.AuditFilter) ([]store.AuditLine, error) {
	if f.On == nil || *f.On == "" {
		return nil, nil
	}
	name := *f.On
	if strings.Contains(name, " ") { // an idempotency key
		return nil, nil
	}
	const freeze = reservation.Freeze
	actions := []string{auditaction.ReservationMade(freeze), auditaction.ReservationProlonged(freeze), auditaction.ReservationReleased(freeze)}
	ofFreezes := store.AuditFilter{By: store.Operators, Actions: actions, Since: f.Since, Until: f.Until}
	lines, err := c.core.AuditLog().Search(ctx, ofFreezes, nil, noLimit)
	f.On = nil
	return slices.DeleteFunc(lines, func(line store.AuditLine) bool {
		isCoveringPattern := line.Scope != name && scope.Match(line.Scope, name)
		return !isCoveringPattern || !f.Matches(line.Audit)
	}), err
}

func (q AuditQuery) hasFilters() bool {
	return !q.Since.IsZero() || !q.Until.IsZero() || len(q.Actions) > 0 || string(q.By)+q.Actor+q.Node+q.Search != ""
}

// buildAuditFilter checks the query and the rights of the user.
func (c *Coordinator) buildAuditFilter(ctx context.Context, p access.Operator, q AuditQuery) (store.AuditFilter, error) {
	f := store.AuditFilter{Since: q.Since, Until: q.Until, By: q.By, Actor: q.Actor, Actions: q.Actions, Node: q.Node, Text: q.Search}
	if f.Actor != "" && f.Actor != lease.Authority && !strings.ContainsAny(f.Actor, ": ") {
		f.Actor = access.OperatorPrefix + f.Actor
	}
	if q.Scope == "" && !q.hasFilters() {
		f.On = new("")
		return f, checkAdminOfTenants(p, nil)
	}
	if err := cmp.Or(checkReadRole(p), q.validate()); err != nil {
		return f, err
	}
	if q.Scope != "" && !strings.Contains(q.Scope, "*") {
		on, err := c.resolveAuditSubject(ctx, p, q.Scope)
		f.On = &on
		return f, err
	}
	if checkAdminOfTenants(p, nil) != nil {
		f.Within = [][]string{p.Patterns(access.Read)}
	}
	if q.Scope == "" || q.Scope == access.AllTenants {
		return f, nil
	}
	pattern, err := scope.ParsePattern(q.Scope)
	f.Within = append(f.Within, []string{pattern.String()})
	return f, cmp.Or(input.ScopeError("scope", q.Scope, err), input.CheckOptionalText("scope", q.Scope, input.MaxReason))
}

// resolveAuditSubject returns the text under which the log has a scope or the key of an attempt.
func (c *Coordinator) resolveAuditSubject(ctx context.Context, p access.Operator, of string) (string, error) {
	if _, err := ulid.ParseStrict(of); err == nil {
		rec, err := c.findReadableAttempt(ctx, p, of)
		return rec.Name.String(), err
	}
	if s, err := scope.Parse(of); err == nil && p.Reads(s) && c.isDomain(s) { // it has lines before its first lease
		return s.String(), nil
	}
	view, err := c.loadReadableScope(ctx, p, of)
	return view.Record.Scope.String(), err
}

func (c *Coordinator) isDomain(s scope.Scope) bool {
	r := c.cfg.Engine.Domains().Map().Of(s.String())
	return r != nil && string(r.Pattern) == s.String()
}

// checkPeriod checks the filters since and until of a list. A zero time is no bound.
func checkPeriod(since, until time.Time) error {
	if !until.IsZero() && !since.Before(until) {
		return &input.Error{Field: "until", Value: formatOptionalTime(until), Problem: "must be after since, which is " + formatOptionalTime(since)}
	}
	return nil
}

func (q AuditQuery) validate() error {
	if err := checkPeriod(q.Since, q.Until); err != nil {
		return err
	}
	if len(q.Actions) > maxActions {
		return &input.Error{Field: "action", Value: fmt.Sprint(len(q.Actions)), Problem: fmt.Sprintf("must be given at most %d times", maxActions)}
	}
	err := cmp.Or(input.CheckFilter("by", q.By, []store.Actors{store.Operators, store.Nodes}),
		input.CheckOptionalText("actor", q.Actor, input.MaxReason), input.CheckOptionalName("q", q.Search))
	if q.Node != "" {
		err = cmp.Or(err, input.CheckNode(q.Node))
	}
	for _, action := range q.Actions {
		err = cmp.Or(err, input.CheckName("action", action))
	}
	return err
}

func formatOptionalTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return formatTime(t)
}

// AuditChain tells how far the audit log is chained, and what the last verification of this
// replica has found. It reads two rows. Nothing in it names a scope.
func (c *Coordinator) AuditChain(ctx context.Context, p access.Operator) (audit.State, error) {
	if err := checkReadRole(p); err != nil {
		return audit.State{}, err
	}
	return c.core.AuditLog().State(ctx)
}

// Verified is one step of a verification.
type Verified struct {
	audit.Verification
	Next  string // token of the next step; empty: this was the last one
	Chain audit.State
}

// VerifyAudit compares the next part of the audit log with its chain. token is empty at the start.
// head is one that the user has kept, or empty. It reads the lines of all tenants, so it needs
// the role Read on all of them.
func (c *Coordinator) VerifyAudit(ctx context.Context, p access.Operator, head, token string) (Verified, error) {
	if err := p.MayOn(access.Read, access.AllTenants); err != nil {
		return Verified{}, err
	}
	kept, ok := chain.ParseHead(head)
	if head != "" && !ok {
		return Verified{}, &input.Error{Field: "head", Value: input.Clip(head), Problem: "must read number:hash with 12 to 32 hexadecimal digits, as `audit verify` prints it"}
	}
	list := page.Named("audit-verify", head)
	from, err := list.After[chain.Position](token)
	if err != nil {
		return Verified{}, err
	}
	var out Verified
	out.Verification, err = c.core.AuditLog().Verify(ctx, from, kept)
	if errors.Is(err, audit.ErrHeadLapsed) {
		err = &input.Error{Field: "head", Value: head, Problem: "names a link that was deleted; give a newer head, or verify without one to learn whether its retention was over"}
	}
	if err != nil {
		return Verified{}, err
	}
	if !out.Done {
		out.Next = list.Token(out.Position)
	}
	out.Chain, err = c.core.AuditLog().State(ctx)
	return out, err
}

// groupDecisionID returns what tells the audit log that several scopes were reopened together.
func (r Reopening) groupDecisionID() string {
	if len(r.Scopes) < 2 {
		return ""
	}
	return r.CommandID
}
