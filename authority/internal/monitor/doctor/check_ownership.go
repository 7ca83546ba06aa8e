package doctor

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/scope"
)

func checkSingleOwner(f *facts) verdict {
	var v verdict
	for s, leases := range f.Held {
		if len(leases) > 1 {
			checkConcurrentLeases(f, &v, s, leases)
		}
	}
	for _, r := range f.Scopes {
		if f.hasContradictoryRecords(r) {
			v.addFinding(Critical, "%s is quarantined, because its records contradict each other: %s.", r.Scope, r.Reason).withScope(r.Scope).
				setAdvice("Stop the source of the second history, then reopen the scope.", evidenceCommand(r.Scope))
		}
	}
	var connected, answered int
	for _, p := range f.peers {
		connected, answered = connected+p.Connected, answered+p.Answered
		for _, h := range p.Disputed {
			found := v.addFinding(Critical, "Node %s reports that it holds %s with epoch %d. The store has given the scope to another holder.", h.Node, h.Scope, h.Epoch)
			found.Node = h.Node
			found.withScope(h.Scope).setAdvice("Revoke the node, then check what both holders did.", cliPrefix+"nodes revoke "+h.Node+` --reason "owns a scope that is not its own"`)
		}
	}
	v.summary = fmt.Sprintf("Checked %s, and asked %d of %s.", formatCount(len(f.Leases), "lease"), answered, formatCount(connected, "connected node"))
	return v
}

// checkConcurrentLeases checks a scope that has several leases.
func checkConcurrentLeases(f *facts, v *verdict, s scope.Scope, leases []lease.Lease) {
	// With the highest epoch, only the leases can contradict each other. checkEpochs has the rest.
	if why := (lease.Case{Scope: lease.Record{Epoch: math.MaxInt64}, Leases: leases}).Contradiction(); why != "" {
		v.addFinding(Critical, "%s is held by %s: %s.", s, formatHolders(leases), why).withScope(s).
			setAdvice("Stop both holders, and find out who changed the store.", explainCommand(s))
		return
	}
	units := 0
	for _, l := range leases {
		if !l.IsShared() {
			units += l.Units()
		}
	}
	if slots := f.policy(s).Slots(); slots > 0 && units > slots {
		v.addFinding(Warning, "%s has a capacity of %d, and %s are held.", s, slots, formatCount(units, "unit")).withScope(s).
			setAdvice("If the capacity was lowered, wait until holders have released.", explainCommand(s))
	}
}

func checkEpochs(f *facts) verdict {
	const raise = `forgeyard-authority recover --reason "an epoch fell"`
	v := verdict{err: f.epochsErr, summary: fmt.Sprintf("Checked %s and the history of %s.", formatCount(len(f.Leases), "lease"), formatCount(f.epochsRead, "scope"))}
	reported := map[scope.Scope]bool{}
	fell := func(s scope.Scope, stored, issued epoch.Epoch) {
		if !reported[s] {
			reported[s] = true
			v.addFinding(Critical, "%s has epoch %d, and the higher epoch %d was issued for it.", s, stored, issued).withScope(s).
				setAdvice("Find out who changed the store, then raise every epoch. This ends all leases.", raise)
		}
	}
	for _, l := range f.Leases {
		if stored := f.Records[l.Scope].Epoch; l.Epoch > stored {
			fell(l.Scope, stored, l.Epoch)
		}
	}
	for _, e := range f.regressedEpochs {
		if f.rules.CheckOwnedHere(e.Scope) != nil { // this site gets it back only with a higher generation
			continue
		}
		// Once the generation of its domain has risen, the next grant is above every epoch of before.
		if next, err := epoch.Next(e.Stored, f.rules.GenerationOf(e.Scope)); err != nil || next <= e.Issued {
			fell(e.Scope, e.Stored, e.Issued)
		}
	}
	if seen := f.history.Generation; f.Generation < seen {
		v.addFinding(Critical, "The store has generation %d, and this replica has seen generation %d.", f.Generation, seen).
			setAdvice("An older copy was restored. If the replica does not raise the generation within seconds, raise it.", raise)
	}
	return v
}

func checkUnreconciled(f *facts) verdict {
	v := verdict{summary: fmt.Sprintf("Checked %s and %s.", formatCount(len(f.Leases), "lease"), formatCount(len(f.Unsettled), "unclean end"))}
	addAwaitedNodeFindings(f, &v) // first, because a report lists only the first findings
	closures := f.judgeClosedScopes()
	endedAt := map[scope.Scope]time.Time{}
	for _, l := range f.Unsettled {
		if l.EndedAt.After(endedAt[l.Scope]) {
			endedAt[l.Scope] = l.EndedAt
		}
	}
	for _, r := range f.Scopes {
		since := endedAt[r.Scope]
		if since.IsZero() {
			since = r.ForgottenAt
		}
		c := closures[r.Scope]
		if c == nil || isBeingReset(f, c, since) || f.reopensByItself(c) {
			continue
		}
		isOfOtherSite := f.rules.CheckOwnedHere(r.Scope) != nil
		if isOfOtherSite || f.hasContradictoryRecords(r) {
			continue
		}
		text := describeClosedScope(f, c, since)
		if n := len(f.Queues[r.Scope]); n > 0 {
			text += ", with " + formatCount(n, "waiting request")
		}
		found := v.addFinding(Warning, "%s: %s.", text, strings.TrimSuffix(r.Reason, ".")).withScope(r.Scope)
		f.adviseReopen(found, c)
	}
	addUnsweptLeaseFindings(f, &v)
	return v
}

// describeClosedScope names all statuses of a scope that was closed at a time, which may be zero.
func describeClosedScope(f *facts, c *operator.Closure, since time.Time) string {
	s := c.Record.Scope
	statuses := f.listStatuses(s, c)
	if len(statuses) == 1 && !since.IsZero() {
		return fmt.Sprintf("%s has been %s for %s", s, statuses[0], formatDuration(f.Now.Sub(since)))
	}
	text := fmt.Sprintf("%s is %s", s, statuses[0])
	for _, other := range statuses[1:] {
		text += " and " + string(other)
	}
	return text
}

func addUnsweptLeaseFindings(f *facts, v *verdict) {
	for _, l := range f.Leases {
		if why := unsweptLeaseReason(f, l); why != "" {
			v.addFinding(Warning, "The lease of %s on %s has not ended, although %s.", l.Holder, l.Scope, why).withScope(l.Scope).
				setAdvice("End the lease, and look for sweep errors in the log of the replicas.",
					fmt.Sprintf(`%sforce-release %s --epoch %d --reason "expired and not ended"`, cliPrefix, l.Scope, l.Epoch))
		}
	}
}

// isBeingReset reports whether a reset hook runs on a blocked scope, or is still expected to. An overdue
// reset does not count, even during a retry: each retry would end the finding, and so its alert.
func isBeingReset(f *facts, c *operator.Closure, since time.Time) bool {
	if c.Reset == nil || c.Reset.IsOverdue {
		return false
	}
	return c.Reset.IsAutomatic || len(f.Held[c.Record.Scope]) > 0 || !f.isSweepOverdue(since)
}

// unsweptLeaseReason says why the sweeper should have ended a lease. It is empty if it should not.
func unsweptLeaseReason(f *facts, l lease.Lease) string {
	s, known := f.SessionsByID[l.Session]
	switch {
	case l.Session == "": // of an operator, or a keep
		if f.isSweepOverdue(l.MaxUntil) {
			return "its deadline passed " + formatDuration(f.Now.Sub(l.MaxUntil)) + " ago"
		}
	case !known:
		return "its session does not exist"
	case f.isSweepOverdue(s.ExpiresAt.Add(f.grace)) && f.isSweepOverdue(f.rules.ForecastEnd(f.policy(l.Scope), l, s)):
		return "its session expired " + formatDuration(f.Now.Sub(s.ExpiresAt)) + " ago"
	}
	return ""
}

func checkUnknownCalls(f *facts) verdict {
	v := verdict{summary: fmt.Sprintf("Checked %s, and the running leases of the nodes that were asked.", formatCount(len(f.Unsettled), "unclean end"))}
	closures := f.judgeClosedScopes()
	for _, c := range f.Calls {
		e := c.Effect
		closure := closures[e.Scope]
		if closure != nil && f.reopensByItself(closure) {
			continue
		}
		found := v.addFinding(Warning, "The outcome of %s is unknown. It is effect %s of %s, from node %s.", e.Name(), e.ID, e.Scope, c.Node).withScope(e.Scope)
		f.adviseReopen(found, closure)
	}
	for _, p := range f.peers {
		for _, h := range p.Doubtful {
			v.addFinding(Warning, "Node %s still holds %s, and has %s with an unknown outcome.", h.Node, h.Scope, formatCount(h.Unknown, "write")).withScope(h.Scope).
				setAdvice("List the writes, and check the provider.", cliPrefix+"effects --state unknown --scope "+h.Scope.String())
		}
	}
	return v
}

func checkUnknownKeys(f *facts) verdict {
	v := verdict{err: f.keysErr, summary: fmt.Sprintf("Checked %s without an outcome.", formatCount(len(f.keys), "key"))}
	for _, k := range f.keys {
		// The store notices a lost owner only when somebody uses the key. A key that began
		// after the survey has a session that the survey lacks.
		lost := f.isSweepOverdue(k.BegunAt) && idempotency.At(f.rules, k, f.SessionsByID[k.Session]).State == idempotency.Unknown
		if k.State != idempotency.Unknown && !lost {
			continue
		}
		found := v.addFinding(Warning, "The outcome of %s is unknown. Attempt %s began %s ago on node %s.", k.Name, k.Attempt, formatDuration(f.Now.Sub(k.BegunAt)), k.Node)
		found.keysOf = k.Name.Tenant
		found.setAdvice("Check the provider, then record what you saw with `idempotency resolve`.", cliPrefix+"idempotency --state unknown")
	}
	return v
}

// mayHaveContradictoryRecords is also true after a reset hook has failed on a scope with a data loss.
func mayHaveContradictoryRecords(r lease.Record) bool {
	return r.State == lease.Quarantined && r.Forgotten
}

// hasContradictoryRecords distinguishes the two causes of a quarantine. The authority itself finds a
// contradiction, and a node reports a failed reset hook.
func (f *facts) hasContradictoryRecords(r lease.Record) bool {
	if !mayHaveContradictoryRecords(r) {
		return false
	}
	actor, found := f.quarantinedBy[r.Scope]
	if !found {
		return !reasonNamesResetHook(r)
	}
	return actor == lease.Authority
}

// readQuarantines reads who has quarantined the scopes whose record does not tell the cause. After an
// error the remaining ones count as not found.
func (d *Doctor) readQuarantines(ctx context.Context, f *facts) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	f.quarantinedBy = map[scope.Scope]string{}
	for _, r := range f.Scopes {
		if !mayHaveContradictoryRecords(r) {
			continue
		}
		filter := store.AuditFilter{On: new(r.Scope.String()), Actions: []string{auditaction.ScopeQuarantined}}
		latest, err := d.core.Store.FindAudit(ctx, filter, nil, 1)
		if err != nil {
			return
		}
		if len(latest) > 0 {
			f.quarantinedBy[r.Scope] = latest[0].Actor
		}
	}
}

// maxAdvisedNames bounds the effects and nodes in a command, which every finding of its scope repeats.
const maxAdvisedNames = 10

// tenantDataLoss stands for the scopes of a tenant that one data loss has closed. They wait for the same nodes.
type tenantDataLoss struct {
	tenant string
	at     time.Time
}

func dataLossOf(r lease.Record) tenantDataLoss {
	return tenantDataLoss{r.Scope.Tenant(), r.ForgottenAt.UTC()}
}

// readSilentNodes reads which nodes the scopes that a data loss has closed wait for. It stops at an
// error: the findings then advise `evidence`, which reads them again.
func (d *Doctor) readSilentNodes(ctx context.Context, f *facts) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	f.silentNodes = map[tenantDataLoss][]string{}
	for _, r := range f.Scopes {
		_, isRead := f.silentNodes[dataLossOf(r)]
		if !r.Forgotten || isRead {
			continue
		}
		nodes, err := d.cfg.Core.SilentNodes(ctx, r)
		if err != nil {
			return
		}
		f.silentNodes[dataLossOf(r)] = nodes
	}
}

// adviseReopen sets the next step of a finding about a scope. c is nil if the scope is open.
func (f *facts) adviseReopen(found *finding, c *operator.Closure) {
	if c != nil && c.Verdict.Step == operator.StepAwaitReports {
		found.setAdvice("Wait until the nodes have reported their unfinished requests. Then see what the scope still needs.", explainCommand(found.scope))
		return
	}
	if c == nil || !f.canPrintCommand(c) {
		found.setAdvice("Show what the holder left behind, then reopen the scope.", evidenceCommand(found.scope))
		return
	}
	advice := operator.Advise(*c, true)
	if advice.Command == "" || c.Verdict.Step == operator.StepAwaitReset {
		found.setAdvice(strings.Join(advice.Status, " "), explainCommand(found.scope))
		return
	}
	found.setAdvice(describeReopening(c), advice.Command)
	found.toReopen = c
}

// canPrintCommand reports whether the command that reopens a scope is known, and short enough for a finding.
func (f *facts) canPrintCommand(c *operator.Closure) bool {
	_, areNodesKnown := f.silentNodes[dataLossOf(c.Record)]
	if c.Record.Forgotten && !areNodesKnown {
		return false
	}
	list := c.Checklist()
	return len(list.ListRequired(nil))+len(list.Unreported) <= maxAdvisedNames
}

// describeReopening puts a step that ends with a reopening into one line.
func describeReopening(c *operator.Closure) string {
	if c.Verdict.Step == operator.StepEndQuarantine {
		return "Repair it, then reopen the scope."
	}
	if c.Verdict.Step == operator.StepResetByHand {
		return "Check the nodes that have its reset hook. Or reset it by hand, then reopen the scope."
	}
	advice := "Check the provider, then reopen the scope."
	if outcome := c.Checklist().DescribeOutcome(lease.UnresolvedEffects(c.Calls)); outcome != "" {
		advice += " " + outcome + "."
	}
	if prevention := c.Prevention(); prevention != "" {
		advice += " " + prevention + "."
	}
	return advice
}
