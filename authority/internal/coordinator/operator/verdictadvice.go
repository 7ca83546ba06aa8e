package operator

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// maxAdvisedNodes is how many silent nodes one sentence names.
const maxAdvisedNodes = 10

// Advice is a Verdict in sentences, for one reader.
type Advice struct {
	// Status says what the scope waits for.
	Status []string
	// Task leads to Command, or says whom to ask. It is empty if nobody should reopen the scope now.
	Task string
	// Command reopens the scope. It is empty if the reader cannot do that now.
	Command string
	// Notes name other ways out, and what prevents a repeat.
	Notes []string
}

// Advise puts the verdict of c into sentences. They name nothing that a node of the tenant may not see.
func Advise(c Closure, mayReopen bool) Advice {
	a := Advice{Status: c.describeStatus()}
	own, ask := c.describeTask()
	switch {
	case c.Verdict.obstacle != nil:
		a.Status = append(a.Status, "Nobody else can reopen the scope while "+c.Verdict.obstacle.Holder.String()+" holds it.")
	case !mayReopen:
		a.Task = ask
	case own != "":
		a.Task = own
		a.Command = c.Checklist().Command(c.Record)
		a.Notes = c.describeCommand()
	}
	a.Notes = slices.Concat(a.Notes, c.listAlternatives(), c.describeDataLoss())
	return a
}

func (c Closure) describeStatus() []string {
	var out []string
	if c.Verdict.isAfterRestore {
		out = append(out, "The database was restored, and may have forgotten whole nodes with their jobs. So the scope does not reopen by itself")
	}
	switch c.Verdict.Step {
	case StepAwaitTime:
		out = append(out, lease.AdviseAtTimedBlock(c.ReopensIn))
	case StepAwaitReports:
		out = append(out, c.describeAwaitedReports())
	case StepAwaitReset:
		need := "No operator is needed"
		if c.Reset.hasLostHost {
			need = "If its host is still down, start that. It needs no reopening"
		}
		out = append(out, "No job gets the scope yet: "+c.Reset.String()+". "+need+", and waiting jobs keep their positions")
	case StepUndrain:
		out = append(out, "No job gets the scope: "+c.Reset.String())
	case StepRepairDevice:
		out = append(out, "No job gets the scope: "+c.Reset.String())
		out = append(out, "Repair it or its host. It returns to service when a retry succeeds, and waiting jobs keep their positions")
	case StepResetByHand:
		if c.Reset.IsOverdue {
			out = append(out, "The reset is overdue. Check that a node with the hook is connected, and read the log of its sidecar")
		}
	case StepCheckProvider:
		out = append(out, c.describeMissingReport(), c.ProbeAdvice())
	case StepEndQuarantine:
	}
	return toSentences(out...)
}

func (c Closure) describeAwaitedReports() string {
	if node := c.Verdict.dueNode; node != "" {
		return "A report of node " + node + " may reopen it in a moment. Run this command again after that"
	}
	text := fmt.Sprintf("The nodes report their unfinished requests in %s", coordinator.RoundForDisplay(c.Verdict.pause))
	isAfterDataLoss := c.Cause == CauseDataLoss
	switch {
	case isAfterDataLoss && !c.HasInterruptedJob():
		text += ", and a scope without any then reopens by itself"
	case isAfterDataLoss && c.AllowsTimedBlocks:
		text += ", and a scope without any then reopens by itself after the time of reopen_after"
	}
	return text + ". Run this command again after that"
}

func (c Closure) describeMissingReport() string {
	if c.Cause != CauseSilentNode || c.HasLostItsTime() {
		return ""
	}
	const ifCutOff = "If its node was only cut off, and reports that the job has ended by itself and left nothing open, the scope reopens by itself. "
	if c.Verdict.mayGetTime {
		return ifCutOff + "If the runner has died while the command ran, the time of reopen_after can begin when it returns and reports"
	}
	return ifCutOff + "If the runner has died while the command ran, do not wait for that: the killed command keeps the scope blocked"
}

// describeTask returns Advice.Task for a reader who may reopen the scope, and for one who may not.
func (c Closure) describeTask() (own, ask string) {
	switch c.Verdict.Step {
	case StepAwaitReports, StepUndrain, StepRepairDevice:
		return "", ""
	case StepAwaitReset:
		return "If you have reset it by hand, reopen it:", ""
	case StepResetByHand:
		return "To open it without a hook, reset it by hand, then:", "Ask an operator to reset it by hand and reopen it."
	case StepEndQuarantine:
		return "Repair it, then:", "Ask an operator with the role " + string(access.Admin) + " to repair the scope and reopen it."
	case StepAwaitTime, StepCheckProvider:
	}
	const askNow = "Ask an operator to check the provider and reopen the scope."
	switch {
	case c.Verdict.site.Unseen:
		return "Check the provider, and set the freezes of the other site again, then:", askNow
	case c.Verdict.isAfterRestore:
		return "Check the provider, then:", askNow
	}
	return "Check the provider, then:", lease.AskOperator + "."
}

// describeCommand explains the OUTCOME of the command, and names the command that opens all such scopes.
func (c Closure) describeCommand() []string {
	out := toSentences(c.Checklist().DescribeOutcome(lease.UnresolvedEffects(c.Calls)))
	if c.Verdict.site.Unseen {
		out = append(out, fmt.Sprintf("An administrator who has checked the whole domain can open it at once: forgeyard domains open '%s' --seen \"<what you checked>\"", c.Verdict.site.Domain))
	}
	if c.Verdict.isAfterRestore && c.Cause != CauseQuarantine {
		out = append(out, "An administrator who has checked all scopes can end the recovery: "+lease.EndRecoveryCommand)
	}
	return out
}

// listAlternatives returns the commands beside a reopening, and the setting that prevents a repeat.
func (c Closure) listAlternatives() []string {
	name := c.Record.Scope.String()
	var out []string
	switch c.Verdict.Step {
	case StepAwaitTime:
		out = append(out, "If remote work still runs, an operator can keep the scope blocked: forgeyard reconcile "+name+` --reason "<why>"`)
	case StepUndrain:
		out = append(out, "To continue the retries: forgeyard undrain "+name+` --reason "<why>"`)
	case StepRepairDevice:
		out = append(out, "To stop the retries and reject the jobs: forgeyard drain "+name+` --cause unhealthy --reason "<why>"`)
	case StepResetByHand:
		out = append(out, "If the scope needs no reset, give it the policy on_unclean_end: free.")
	case StepAwaitReset, StepAwaitReports, StepEndQuarantine, StepCheckProvider:
	}
	if c.Verdict.Step == StepCheckProvider || c.Verdict.Step == StepAwaitTime {
		out = append(out, toSentences(c.Prevention())...)
	}
	return out
}

// describeDataLoss says what ends the wait after a data loss, and what the scope may lack when it reopens.
func (c Closure) describeDataLoss() []string {
	if !c.Record.Forgotten {
		return nil
	}
	var out []string
	const interrupted = "A job was interrupted, so remote work that it has started may still be running. "
	needsCheck := c.HasInterruptedJob() && !c.AllowsTimedBlocks
	ifReported := " The scope reopens by itself if they report nothing open."
	switch {
	case needsCheck:
		out = append(out, interrupted+"The scope needs a check, whatever the nodes report.")
		ifReported = ""
	case c.HasInterruptedJob():
		out = append(out, interrupted+"The scope does not reopen by itself before the time of reopen_after, which begins when the nodes have reported.")
	}
	if len(c.Silent) > 0 && c.Verdict.pause == 0 && !c.Verdict.isAfterRestore {
		out = append(out,
			"These nodes have not reported since the data loss: "+safetext.JoinFirst(c.Silent, maxAdvisedNodes, ", ")+"."+ifReported,
			fmt.Sprintf("If a node is gone for good, check what its jobs did. Then excuse it for all scopes: forgeyard nodes remove %s --reason \"<what you checked>\"", c.Silent[0]))
	}
	return append(out, "The database may have lost recent freezes of this scope, and ordinals that no node reports again. Set a freeze again before the scope reopens.")
}

// toSentences gives each text its full stop, and leaves out the empty ones.
func toSentences(texts ...string) []string {
	var out []string
	for _, text := range texts {
		if text != "" {
			out = append(out, text+".")
		}
	}
	return out
}
