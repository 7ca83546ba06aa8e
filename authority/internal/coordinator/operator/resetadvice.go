package operator

import (
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
)

// adviseCleaning is for a scope whose reset hook is running.
func adviseCleaning(x Explanation) []string {
	h := x.Holder
	activity := "resetting the scope"
	if x.IsChecked {
		activity = "checking the health of the idle scope"
	}
	out := []string{fmt.Sprintf("Node %s has been %s since %s, with epoch %d.", h.Node, activity, formatTime(h.Since), h.Epoch)}
	out = append(out, describeSidecarReport(x)...)
	if x.Policy.ResetHook == lease.HealingHook {
		return append(out, "Wait for the reset hook: the scope is free if the hook succeeds. A failure is retried, and only the last one quarantines the scope.")
	}
	return append(out, "Wait for the reset hook: the scope is free if the hook succeeds, and quarantined if it fails.")
}

// adviseAwaitingReset is for a scope that waits for its reset hook.
func adviseAwaitingReset(x Explanation) []string {
	r := x.Reset
	switch {
	case r.IsStopped:
		return []string{
			"No job gets the scope: " + r.String() + ".",
			fmt.Sprintf("To continue the retries: forgeyard concurrency undrain %s --reason \"<why>\"", x.Scope),
		}
	case r.IsAutomatic:
		out := []string{
			"No job gets the scope yet: " + r.String() + ". No operator is needed, and waiting jobs keep their positions.",
			describeResetHooks(x),
		}
		if x.MayReopen {
			out = append(out, "If you have reset it by hand, reopen it: "+reopenCommandLine(x))
		}
		return out
	}
	out := []string{"The scope is blocked until it has been reset: " + x.Reason + ".", describeResetHooks(x)}
	if r.IsOverdue {
		out = append(out, "The reset is overdue. Check that a node with the hook is connected, and read the log of its sidecar.")
	}
	return append(out,
		adviseReopen(x, "To open it without a hook, reset it by hand"),
		"If the scope needs no reset, give it the policy on_unclean_end: free.")
}

func describeResetHooks(x Explanation) string {
	switch {
	case len(x.Cleaners) > 0:
		return "These nodes have a reset hook for it, and the next free one runs it: " + strings.Join(x.Cleaners, ", ") + "."
	case x.Policy.ResetHook != lease.NoResetHook:
		return "A node has declared a reset hook for it, but has not asked this replica for work lately."
	}
	return "No node that is connected to this replica has a reset hook for it. Configure one where the device can be reached: `cleaning` in the sidecar's configuration."
}

// adviseDevice gives the labels of a device, and says what keeps it from jobs although nobody holds it.
func adviseDevice(x Explanation) []string {
	var out []string
	if x.Device != nil && x.Device.Labels != "" {
		out = append(out, "Its labels are "+string(x.Device.Labels)+".")
	}
	if x.State == StateOwned && x.Device != nil && x.Device.State == DeviceResetting {
		out = append(out, "Its job has finished: "+x.Device.Reason+".")
	}
	if x.isDeviceWithheld() {
		out = append(out, "It is not free for every job: "+x.Device.Reason+".")
	}
	return out
}

// isDeviceWithheld reports whether a free scope is a device that waits for a former name, or is kept for several.
func (x Explanation) isDeviceWithheld() bool {
	isFreeDevice := x.State == StateFree && x.Device != nil
	return isFreeDevice && (x.Device.State == DeviceHeld || x.Device.State == DeviceKept)
}
