package operator

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// buildAdvice returns sentences for the operator: the state of the scope, and what the reader can do.
func buildAdvice(x Explanation) advice {
	return slices.Concat(
		plainAdvice(adviseSiteState(x)...),
		plainAdvice(adviseReservations(x)...),
		adviseHolders(x),
		plainAdvice(adviseForecast(x)...),
		adviseClosed(x),
		plainAdvice(adviseApproval(x)...),
		plainAdvice(adviseDevice(x)...),
		repeatedAdvice(adviseQueue(x)...),
		plainAdvice(adviseLabelQueue(x)...),
		plainAdvice(adviseLastSuccess(x)...),
		plainAdvice(adviseOrdinal(x)...),
	)
}

// adviseOrdinal names the ordinal below which runs are refused (FC-38).
func adviseOrdinal(x Explanation) []string {
	highest := max(x.Record.Ordinal, x.Record.Started.Ordinal)
	if highest == 0 {
		return nil
	}
	rule := fmt.Sprintf("The highest successful ordinal is %d. Runs with a lower ordinal are refused.", x.Record.Ordinal)
	switch {
	case highest == x.Record.Ordinal:
	case x.LastSuccess != nil && x.LastSuccess.Ordinal == highest:
		rule = fmt.Sprintf("Ordinal %d was released without --succeeded, so it counts only as started. Runs with a lower ordinal are refused.", highest)
	default:
		rule = fmt.Sprintf("Ordinal %d has started and has not succeeded, so it may be partly deployed. Runs with a lower ordinal are refused.", highest)
	}
	rule += " A run with --operation rollback is not."
	if highest > x.Record.Ordinal && x.Record.Ordinal != 0 {
		rule += fmt.Sprintf(" Nor is a run with the highest successful ordinal, %d.", x.Record.Ordinal)
	}
	return []string{
		rule,
		fmt.Sprintf("If the highest ordinal was a mistake, lower it: forgeyard lower-ordinal %s --from %d --to <last correct ordinal> --reason \"<why>\"", x.Scope, highest),
	}
}

// adviseQueue names the request that is served next.
func adviseQueue(x Explanation) []string {
	if len(x.Waiters) == 0 {
		return nil
	}
	next := x.Waiters[0].Waiter
	out := []string{fmt.Sprintf("Waiting requests: %d. The next one is %s on node %s, since %s. List them: forgeyard waiters --scope %s",
		x.Record.Queued, next.Holder, next.Node, formatTime(next.FirstAskedAt()), x.Scope)}
	if next.Parked != "" {
		out = append(out, "That request cannot be granted yet, and lets others pass: "+next.Parked+".")
	}
	return out
}

func adviseHolder(x Explanation) advice {
	switch {
	case x.Draining != nil:
		return plainAdvice(adviseDraining(x)...)
	case x.Holder != nil && x.Holder.Holder.Kind == lease.HolderPerson:
		return adviseManualReconcile(x)
	case x.Holder != nil && x.Holder.Holder.Kind == lease.HolderPipeline:
		return advisePipelineKeep(x)
	case x.Holder != nil && x.Holder.Holder.Kind == lease.HolderDelegation && x.Holder.Alive:
		return plainAdvice(adviseDelegated(x)...)
	case x.State == StateCleaning && x.Holder.Alive:
		return plainAdvice(adviseCleaning(x)...)
	case x.Holder != nil && x.Holder.Alive:
		return adviseOwned(x)
	case x.Holder != nil:
		return plainAdvice(adviseExpired(x)...)
	case x.Closure != nil:
		return nil
	}
	return adviseFree(x)
}

// adviseManualReconcile is for a scope that somebody reconciles by hand.
func adviseManualReconcile(x Explanation) advice {
	h := x.Holder
	claimed := fmt.Sprintf("%s claimed the scope for reconciliation at %s, with epoch %d", h.Holder, formatTime(h.Since), h.Epoch)
	if !h.Alive {
		return plainAdvice(claimed + ". That claim has expired.")
	}
	return advice{
		{text: fmt.Sprintf("%s. The claim expires in %s.", claimed, coordinator.RoundForDisplay(h.ExpiresIn))},
		{text: "Wait until that operator has reopened the scope. To end the claim:", command: forceReleaseCommandLine(h)},
	}
}

func adviseOwned(x Explanation) advice {
	h := x.Holder
	out := []string{fmt.Sprintf("%s on node %s has held the scope since %s, with epoch %d. %s", h.Holder, h.Node, formatTime(h.Since), h.Epoch, describeRenewal(x))}
	if !x.mainLease().PlannedEnd().Equal(x.mainLease().MaxUntil) {
		out = append(out, describePlannedEnd(x))
	}
	out = append(out, describeUsualDuration(x.Usual)...)
	if !x.mainLease().MaxUntil.IsZero() {
		out = append(out, "The lease has a limit, and ends at "+formatTime(x.mainLease().MaxUntil)+" at the latest.")
	}
	if h.State == lease.Granted {
		out = append(out, "The holder has not claimed the grant yet, so nothing runs under it. An unclaimed grant ends after "+x.Policy.ClaimTimeout.String()+".")
	}
	out = append(out, describeSidecarReport(x)...)
	out = append(out, "Wait until the holder releases the scope.")
	const ifStuck = "If the holder is stuck, a force-release ends its lease. " +
		"The scope is then granted again when the holder's sidecar has stopped its requests, or when its session has expired."
	toEnd := " To end the lease:"
	if len(x.Held) > 1 {
		toEnd = fmt.Sprintf(" To end the lease of %s:", h.Holder)
	}
	return append(plainAdvice(out...), sentence{
		text:    ifStuck + mayBlockWarning(x) + toEnd,
		command: forceReleaseCommandLine(h),
	})
}

func describeUsualDuration(u coordinator.Usual) []string {
	if !u.Known() {
		return nil
	}
	return []string{fmt.Sprintf("A holder usually keeps the scope for %s. The last %d took between %s and %s.",
		coordinator.RoundForDisplay(u.Median), u.Of, coordinator.RoundForDisplay(u.Shortest), coordinator.RoundForDisplay(u.Longest))}
}

func describeRenewal(x Explanation) string {
	switch {
	case x.NotRenewedFor > 0:
		return fmt.Sprintf("Its node has not renewed the lease for %s. Unless it renews, the lease ends in %s.",
			coordinator.RoundForDisplay(x.NotRenewedFor), coordinator.RoundForDisplay(x.EndsIn))
	case x.mainLease().PlannedEnd().IsZero():
		return "Its node is alive and keeps renewing the lease, which expires only if the node goes silent."
	}
	return "Its node is alive and keeps renewing the lease."
}

// describePlannedEnd is for a lease that was acquired for a time, such as the loan of a device.
func describePlannedEnd(x Explanation) string {
	left := x.mainLease().PlannedEnd().Sub(x.Rules.Now)
	if left <= 0 {
		return "The time of the lease was over at " + formatTime(x.mainLease().PlannedEnd()) + ". Its node releases it when the last step and the reset have ended."
	}
	return fmt.Sprintf("The lease ends at %s, in %s, unless its holder extends it or releases it before.", formatTime(x.mainLease().PlannedEnd()), coordinator.RoundForDisplay(left))
}

func describeSidecarReport(x Explanation) []string {
	if !x.Reached && x.Via != "" {
		return []string{"Its sidecar is connected to the replica " + x.Via + ", " + whySilent + ". Ask there for its present state."}
	}
	if !x.Reached {
		return []string{"Its sidecar is not connected to this authority or did not respond, so its present state is unknown."}
	}
	out := []string{}
	for _, hold := range x.Holds {
		out = append(out, fmt.Sprintf("Its sidecar reports: %s, writes in flight: %d, effects with an unknown outcome: %d.", hold.State, hold.InFlight, hold.Unknown))
	}
	return out
}

func adviseExpired(x Explanation) []string {
	h := x.Holder
	out := []string{fmt.Sprintf("%s on node %s has held the scope since %s, with epoch %d, but its session has expired.",
		h.Holder, h.Node, formatTime(h.Since), h.Epoch)}
	if x.Pause > 0 {
		out = append(out, fmt.Sprintf("The authority is in an expiry pause: no lease expires for up to %s, so that holders which could not renew can do so.", coordinator.RoundForDisplay(x.Pause)))
	}
	if x.GraceLeft > 0 {
		return append(out, adviseGrace(x)...)
	}
	if x.Policy.OnUncleanEnd == lease.FreeAfter {
		out = append(out, fmt.Sprintf("You can acquire the scope: the lease ends %s after its expiry, and the next holder gets a higher epoch.", x.Policy.LockDelay))
	}
	return append(out, "The node can still renew its lease until another request asks for the scope.")
}

// adviseGrace is for an expired lease whose node may still resume it (DESIGN 4.9).
func adviseGrace(x Explanation) []string {
	left := coordinator.RoundForDisplay(x.EndsIn)
	if x.Policy.OnUncleanEnd == lease.FreeAfter {
		return []string{
			fmt.Sprintf("You can acquire the scope from %s after the expiry, and the next holder gets a higher epoch.", x.Policy.LockDelay),
			fmt.Sprintf("The node can still renew its lease until another request is granted the scope, or until its grace ends in %s.", left),
		}
	}
	if x.Policy.OnUncleanEnd == lease.CleanAfter {
		return []string{fmt.Sprintf("The node may keep a connection open during the grace of its session, so the reset begins in %s. Until then requests wait.", left)}
	}
	return []string{fmt.Sprintf("The grace of its session ends in %s. Until then requests wait, and the node can still renew its lease.", left)}
}

func adviseDraining(x Explanation) []string {
	h := x.Holder
	next := "The scope is granted again when the holder's sidecar has stopped its requests, or in %s at the latest."
	if x.Policy.OnUncleanEnd == lease.CleanAfter && x.Draining.EndReason != lease.ForcedUnreconciled {
		next = "The reset begins when the holder's sidecar has closed its connections, or after the grace of its session: in %s at the latest."
	}
	return []string{
		fmt.Sprintf("%s on node %s holds the scope with epoch %d, and its lease is ending (%s by %s: %s).",
			h.Holder, h.Node, h.Epoch, x.Draining.EndReason, x.Draining.EndedBy, x.Draining.EndDetail),
		fmt.Sprintf(next, coordinator.RoundForDisplay(x.EndsIn)) + mayBlockWarning(x),
		"To get the scope then, use a request with --wait.",
	}
}

// mayBlockWarning is the sentence that warns that the early end of a lease may close the
// scope. It is empty if the policy or an operator has ruled that out.
func mayBlockWarning(x Explanation) string {
	if x.Policy.OnUncleanEnd != lease.ReconcileAfter || x.Draining != nil && x.Draining.EndReason == lease.ForcedUnreconciled {
		return ""
	}
	if x.Policy.TimesInterruptions() {
		return fmt.Sprintf(" If the job may have started remote work, the scope first waits for %s (reopen_after).", timetext.Short(x.Policy.ReopenAfter))
	}
	causes := "a command is killed or an outcome stays unknown"
	if x.Policy.BlocksInterruptedJobs() {
		causes = "a job of run or acquire may have written, or an outcome stays unknown"
	}
	mayBlock := " If " + causes + ", the scope is blocked instead, until somebody reopens it"
	if x.Policy.AllowsTimedBlocks() {
		return mayBlock + " or reopen_after applies."
	}
	return mayBlock + "."
}

// formatFencedRun returns a command line that stops the stale writes of a job on the scope, and that its policy accepts.
func formatFencedRun(x Explanation) string {
	needsNoFlag := x.Scope.Kind().Deploys() || x.Scope.Kind() == scope.Device
	if needsNoFlag && !x.Policy.ConfinedOnly {
		return fmt.Sprintf("forgeyard run --scope %s -- <command>", x.Scope)
	}
	return fmt.Sprintf("forgeyard run --confine --scope %s -- <command>", x.Scope)
}

func adviseFree(x Explanation) advice {
	if device.IsQueue(x.Scope) {
		return plainAdvice("Requests for any device wait in the queue of this scope, and never hold it. List the devices: forgeyard devices")
	}
	out := []string{fmt.Sprintf("Nobody holds it; its last epoch is %d.", x.Record.Epoch)}
	if x.First != nil {
		out = append(out, adviseFirstWaiter(x, *x.First))
	} else if x.Status == StatusFree && !x.Site.isWorthReporting() {
		out[0] += " Acquire it with: " + formatFencedRun(x)
	}
	return slices.Concat(plainAdvice(out...), repeatedAdvice(describeLastHolder(x)...))
}

func describeLastHolder(x Explanation) []string {
	if len(x.Recent) == 0 {
		return nil
	}
	l := x.Recent[0]
	where := ""
	if l.Node != "" { // an operator has none
		where = " on node " + l.Node
	}
	last := fmt.Sprintf("The last holder was %s %q%s: %s at %s", l.Holder.Kind, l.Holder.ID, where, l.EndReason, formatTime(l.EndedAt))
	if l.EndDetail != "" {
		last += " (" + l.EndDetail + ")"
	}
	return []string{last + "."}
}

// adviseFirstWaiter names the request that is served first, and the other scopes that it needs.
func adviseFirstWaiter(x Explanation, place coordinator.QueuedRequest) string {
	first := place.Waiter
	text := fmt.Sprintf("The scope is set aside for %s on node %s, which has waited since %s and is served first", first.Holder, first.Node, formatTime(first.FirstAskedAt()))
	others := slices.DeleteFunc(ScopesOf(place), func(name string) bool { return name == x.Scope.String() })
	if len(others) > 0 {
		text += " when these are free too: " + strings.Join(others, ", ")
	}
	run := fmt.Sprintf("forgeyard run --wait 10m --scope %s -- <command>", x.Scope)
	if first.LetsPass(x.Scope, x.Rules.Now) {
		return text + fmt.Sprintf(". Until %s, a job that needs only this scope can pass it (pass_for): %s", formatTime(first.PassUntil(x.Scope)), run)
	}
	if why := first.WhyKept(x.Scope, x.Rules.Now); why != "" {
		text += ". It " + why
	}
	return text + ". Your request would wait behind it: " + run
}

func forceReleaseCommandLine(h *lease.Summary) string {
	return fmt.Sprintf("forgeyard force-release %s --epoch %s --reason \"<why>\"", h.Scope, h.Epoch)
}

func formatTime(t time.Time) string { return timetext.Format(t.UTC()) }

// MayReopen reports whether p has the role that reopens the closed scope r.
func MayReopen(p access.Operator, r lease.Record) bool {
	role := access.ForceRelease
	if r.State == lease.Quarantined {
		role = access.Admin
	}
	return p.MayOn(role, r.Scope.String()) == nil
}

// adviseClosed returns the verdict on a closed scope, with the details that only an explanation has.
func adviseClosed(x Explanation) advice {
	if x.Closure == nil {
		return nil
	}
	step := x.Closure.Verdict.Step
	a := Advise(*x.Closure, x.MayReopen)
	staysClosed := !x.Forecast.OpensAt().Equal(x.Closure.ReopensAt)
	if step == StepAwaitTime && staysClosed { // the forecast says until when
		a.Status = nil
	}
	var out advice
	switch {
	case step == StepEndQuarantine:
		out = repeatedAdvice(fmt.Sprintf("%s is quarantined: %s.", x.Scope, x.Record.Reason))
	case step == StepResetByHand:
		out = repeatedAdvice("The scope is blocked until it has been reset: " + x.Record.Reason + ".")
	case x.findReset() == nil:
		out = repeatedAdvice(fmt.Sprintf("%s is blocked: %s.", x.Scope, x.Record.Reason))
	}
	out = out.appendPlain(a.Status...)
	awaitsHook := step == StepAwaitReset || step == StepResetByHand
	if awaitsHook && x.Holder == nil && !x.Manual {
		out = out.appendPlain(describeResetHooks(x))
	}
	if open := lease.UnresolvedEffects(x.Closure.Calls); x.findReset() == nil && len(open) > 1 { // the reason names only the first
		out = out.appendPlain("These have an unknown outcome: " + describeDestinations(open) + ".")
	}
	if a.Task != "" {
		out = append(out, sentence{text: a.Task, command: a.Command})
	}
	return out.appendPlain(a.Notes...)
}

// adviseCleaning is for a scope whose reset hook is running.
func adviseCleaning(x Explanation) []string {
	h := x.Holder
	activity := "resetting the scope"
	if x.Record.State == lease.Open {
		activity = "checking the health of the idle scope"
	}
	out := []string{fmt.Sprintf("Node %s has been %s since %s, with epoch %d.", h.Node, activity, formatTime(h.Since), h.Epoch)}
	out = append(out, describeSidecarReport(x)...)
	if x.Policy.ResetHook == lease.HealingHook || x.hasLostHost() {
		return append(out, "Wait for the reset hook: the scope is free if the hook succeeds. A failure is retried.")
	}
	return append(out, "Wait for the reset hook: the scope is free if the hook succeeds, and quarantined if it fails.")
}

func (x Explanation) hasLostHost() bool { return x.findReset() != nil && x.findReset().hasLostHost }

func describeResetHooks(x Explanation) string {
	switch {
	case len(x.Cleaners) > 0 && !x.hasLostHost():
		return "These nodes have a reset hook for it, and the next free one runs it: " + strings.Join(x.Cleaners, ", ") + "."
	case len(x.HookNodes) > 0:
		return "These nodes have declared a reset hook for it, and one runs it when it is connected and free: " + strings.Join(x.HookNodes, ", ") + "."
	}
	return "No node that is connected to this replica has a reset hook for it. Configure one where the device can be reached: `cleaning` in the sidecar's configuration."
}

// adviseDevice gives the labels of a device, and says what keeps it from jobs although nobody holds it.
func adviseDevice(x Explanation) []string {
	var out []string
	if x.Device != nil && x.Device.Labels != "" {
		out = append(out, "Its labels are "+string(x.Device.Labels)+".")
	}
	if x.State == StateOwned && x.Device != nil && x.Device.State == StatusResetting {
		out = append(out, "Its job has finished: "+x.Device.Reason+".")
	}
	if x.State == StateOwned && x.Device != nil && slices.ContainsFunc(x.Device.Leases, hasSurvivors) {
		out = append(out, "Its job has finished, but "+x.Device.Reason+". End those processes, or let them close the port.")
	}
	switch {
	case !x.isDeviceWithheld():
	case x.Device.State == StatusUnreachable:
		out = append(out, "No job can get it now, because "+x.Device.Reason+". Check them: forgeyard nodes --health")
	default:
		out = append(out, "It is not free for every job: "+x.Device.Reason+".")
	}
	return out
}

// isDeviceWithheld reports whether a free scope is a device that not every job gets now, for a cause of its own.
func (x Explanation) isDeviceWithheld() bool {
	isFreeDevice := x.State == StateFree && x.Device != nil
	return isFreeDevice && slices.Contains([]ScopeStatus{StatusHeld, StatusKept, StatusUnreachable, StatusResetting}, x.Device.State)
}
