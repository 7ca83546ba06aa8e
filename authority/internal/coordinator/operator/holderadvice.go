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
	case x.HolderCount > 1:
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
	if more := x.HolderCount - len(x.Holders); more > 0 {
		out = out.appendPlain(fmt.Sprintf("Further holders: %d. List all: forgeyard leases --scope %s", more, x.Scope))
	}
	return out
}

func adviseShared(x Explanation) advice {
	out := plainAdvice(
		fmt.Sprintf("The scope is held in shared mode. Holders: %d. A request without --shared waits until all of them have ended.", x.HolderCount),
		"A shared lease has no fencing token. However it ends, it does not block the scope.",
	)
	return out.appendPlain(describeUsualDuration(x.Usual)...)
}

func describeOneOfHolders(h *lease.Summary) string {
	text := h.Holder.String()
	if h.Node != "" { // a keep has none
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
