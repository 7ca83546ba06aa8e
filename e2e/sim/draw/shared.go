package draw

import (
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useSharedLeases turns some of the drawn jobs into shared ones, so that the faults strike them too. It also draws
// tests around deployments, some of them just before a data loss or a change of the site.
func (a *generator) useSharedLeases() {
	for i, line := range a.lines {
		if v, isRun := line.Do.(story.Run); isRun && mayBeShared(v) {
			v.Shared = a.OneIn(a.rarityOfSharing(v.Scopes[0]))
			a.lines[i].Do = v
		}
	}
	times := append(a.listLikelyDataLosses(), a.listChangesOfSite()...)
	for _, at := range someOf(a, min(len(times), 2), times) {
		a.testAroundDeployment(at - a.UpTo(10*time.Second))
	}
	a.testAroundDeployment(a.begin + a.UpTo(a.busy-a.begin))
}

// mayBeShared is false for the options that the local API refuses beside shared.
func mayBeShared(v story.Run) bool {
	namesOneScope := len(v.Scopes) == 1 && len(v.Any) == 0 && v.Units == 0
	replacesOthers := v.Supersede || v.Latest
	continuesPipeline := v.KeepFor > 0 || v.IfKept || v.After != ""
	isOwner := v.Ordinal > 0 || v.Reservation != "" || v.Check || v.Resets
	needsOrdinaryLease := replacesOthers || continuesPipeline || isOwner
	return namesOneScope && !needsOrdinaryLease
}

// rarityOfSharing is high for a scope that the authority does not share, because such a job is only refused.
func (a *generator) rarityOfSharing(scope string) int {
	isRefused := strings.HasPrefix(scope, "device:")
	for _, s := range a.scopes {
		isRefused = isRefused || s.Name == scope && s.Capacity > 0
	}
	if isRefused {
		return 30
	}
	return 3
}

func (a *generator) listChangesOfSite() (times []time.Duration) {
	for _, line := range a.lines {
		switch line.Do.(type) {
		case story.Handover, story.TakeOver:
			times = append(times, line.At)
		}
	}
	return times
}

// testAroundDeployment draws tests that run together, a deployment that waits for them, and a test behind it. One
// of the first tests is interrupted, and one may have a run inside.
func (a *generator) testAroundDeployment(at time.Duration) {
	at = min(max(at, a.begin), a.busy)
	scope := story.Scope{Name: fmt.Sprint("environment:s", len(a.lines)), ReopenAfter: drawValueOrZero(a, 2, a.drawReopenAfter())}
	scope.Interruptions = scope.ReopenAfter > 0
	a.addLine(0, scope)

	var tests []job
	for range 2 + a.IntN(2) {
		test := a.extraJob(at+a.UpTo(2*time.Second), scope.Name)
		test.Shared = true
		test.Raw = a.OneIn(2)
		test.Short = a.OneIn(2)
		test.Gated = a.OneIn(2)
		test.Each = a.UpTo(20 * time.Second)
		tests = append(tests, a.addJob(test))
	}
	if a.OneIn(2) {
		inner := a.nestedJob(oneOf(a, tests...), scope.Name)
		inner.Shared = !a.OneIn(3)
		a.addJob(inner)
	}
	deployment := a.addJob(a.extraJob(at+time.Second+a.UpTo(4*time.Second), scope.Name))
	later := a.extraJob(deployment.at+a.UpTo(4*time.Second), scope.Name)
	later.Shared = true
	a.addJob(later)
	if !a.OneIn(3) {
		a.interruptJob(oneOf(a, tests...), min(at+2*time.Second+a.UpTo(8*time.Second), a.busy))
	}
}
