package operator

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
)

// adviseHolders names each holder. Of several, each gets a force-release command of its own.
func adviseHolders(x Explanation) advice {
	var out advice
	switch {
	case x.Holder != nil && x.Holder.Shared:
		out = adviseShared(x)
	case len(x.Held) > 1:
		out = adviseHolder(x)
	default:
		return adviseHolder(x)
	}
	for _, h := range x.Holders {
		command := forceReleaseCommandLine(h)
		isAdvised := slices.ContainsFunc(out, func(s sentence) bool { return s.command == command })
		if !isAdvised {
			out = append(out, sentence{text: describeOneOfHolders(h) + " To end its lease:", command: command})
		}
	}
	if more := len(x.Held) - len(x.Holders); more > 0 {
		out = out.appendPlain(fmt.Sprintf("Further holders: %d. List all: forgeyard leases --scope %s", more, x.Scope))
	}
	return out
}

func adviseShared(x Explanation) advice {
	out := plainAdvice(
		fmt.Sprintf("The scope is held in shared mode. Holders: %d. A request without --shared waits until all of them have ended.", len(x.Held)),
		"A shared lease has no fencing token. However it ends, it does not block the scope.",
	)
	return out.appendPlain(describeUsualDuration(x.Usual)...)
}

func describeOneOfHolders(h *lease.Summary) string {
	if h.IsKeep() {
		return fmt.Sprintf("%s keeps the scope until %s, with epoch %d.", h.Holder, formatTime(h.Until), h.Epoch) + describeKeepMaker(h)
	}
	text := h.Holder.String()
	if h.Node != "" { // an operator's claim has none
		text += " on node " + h.Node
	}
	if origin := h.Origin.String(); origin != "" {
		text += " (" + origin + ")"
	}
	text += fmt.Sprintf(" has held the scope since %s, with epoch %d.", formatTime(h.Since), h.Epoch)
	switch {
	case h.State == lease.Draining:
		text += " Its lease is ending."
	case !h.Alive:
		text += " Its session has expired."
	}
	return text
}

// advisePipelineKeep is for a scope that a pipeline keeps between two of its jobs.
func advisePipelineKeep(x Explanation) advice {
	h := x.Holder
	kept := fmt.Sprintf("The pipeline %s has kept the scope for its next job since %s, until %s.", h.Holder.ID, formatTime(h.Since), formatTime(h.Until))
	out := plainAdvice(kept + describeKeepMaker(h) + " The keep itself runs nothing.")
	result := "frees the scope at once"
	if len(x.Held) > 1 {
		result = "ends only the keep"
	}
	if slices.ContainsFunc(x.Holders, func(other *lease.Summary) bool { return other.Shared }) {
		out = out.appendPlain("Shared jobs run beside the keep, and run on when it ends. A request without --shared waits for them too.")
	}
	out = out.appendPlain("Wait until the next job of the pipeline has ended, or until the keep has expired. Its owner can end it with `forgeyard give-back`.")
	return append(out, sentence{
		text: "If the pipeline will not continue, a force-release " + result + ". " +
			"A job of that pipeline with --if-kept is then refused. To end the keep:",
		command: forceReleaseCommandLine(h),
	})
}

// describeKeepMaker returns a sentence after a space, or "" if the maker is unknown.
func describeKeepMaker(keep *lease.Summary) string {
	if maker := keep.DescribeMaker(); maker != "" {
		return " The keep was made by " + maker + "."
	}
	return ""
}
