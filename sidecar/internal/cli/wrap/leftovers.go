//go:build linux

package wrap

import (
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/process/leftover"
)

// This file handles the processes that outlive a command which has ended by itself.

// startCheckInterval is the time between two looks at a leftover process that is still starting.
const startCheckInterval = 100 * time.Millisecond

// delayForStartingLeftovers puts off the first TERM until it shows whether that ends unfinished work.
func (w *Watcher) delayForStartingLeftovers(now boottime.Instant) {
	t := &w.Timeline
	isDue := t.exited != 0 && !t.terminating && hasPassed(t.leftoverTermTime(), now)
	if !isDue || w.Group.Code() != 0 {
		return
	}
	if w.LeftoverRules.IsStarting(w.Group.CommandPIDs(), now.Sub(t.exited)) {
		t.leftoversDue = now.Add(startCheckInterval)
	}
}

// inspectLeftovers must come before the signal that ends them. After another exit code than 0, the command has
// failed anyway.
func (w *Watcher) inspectLeftovers() leftover.Report {
	report := w.LeftoverRules.Inspect(w.Group.CommandPIDs(), w.FindFence())
	if w.Group.Code() == 0 && w.unfinishedWork == "" && report.HasUnfinishedWork() {
		w.unfinishedWork = report.DescribeUnfinishedWork()
	}
	return report
}

// reportLeftovers inspects them, and names them before their first TERM.
func (w *Watcher) reportLeftovers() {
	names := w.Group.Names()
	if names == "" {
		return
	}
	report := w.inspectLeftovers()
	text := "the command left processes behind, and they are ended now: " + names
	isAdvisedLater := w.unfinishedWork != "" && report.Listeners == report.Services
	if report.Listeners != "" && !isAdvisedLater {
		text += ". These listened beyond loopback: " + report.Listeners + ". If one is a service, it is down. " + leftover.AdviceForServices
	}
	w.say("%s", text)
}

// FindInheritedFence returns the fence of the holds around this process.
func FindInheritedFence(p cli.Process) leftover.Fence {
	return leftover.Fence{Addresses: ListAddressesInEnv(p.Environ), HasOwnNetwork: control.FindMode() != control.Outside}
}

// ListAddressesInEnv returns the base URLs and addresses that a run or `forgeyard acquire` has set.
func ListAddressesInEnv(env []string) (values []string) {
	for _, line := range env {
		if name, value, _ := strings.Cut(line, "="); IsAddressVariable(name) {
			values = append(values, value)
		}
	}
	return values
}

// IsAddressVariable reports whether a variable has a base URL or an address, for any scope of a run.
func IsAddressVariable(name string) bool {
	rest, isOurs := strings.CutPrefix(name, cli.OwnPrefix)
	rest = strings.TrimLeft(rest, "0123456789_")
	return isOurs && (strings.HasPrefix(rest, "URL_") || strings.HasPrefix(rest, "ADDR_"))
}
