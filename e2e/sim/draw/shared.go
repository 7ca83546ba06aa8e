package draw

import (
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// useSharedLeases turns some of the drawn jobs into shared ones, so that the faults strike them too. It also draws
// tests around deployments and beside keeps, some of them just before a data loss or a change of the site.
func (a *generator) useSharedLeases() {
	for i, line := range a.lines {
		if v, isRun := line.Do.(story.Run); isRun && mayBeShared(v) {
			v.Shared = a.OneIn(a.rarityOfSharing(v.Scopes[0]))
			a.lines[i].Do = v
		}
	}
	times := append(a.listLikelyDataLosses(), a.listChangesOfSite()...)
	for _, at := range someOf(a, min(len(times), 2), times) {
		a.drawTests(at - a.UpTo(10*time.Second))
	}
	a.drawTests(a.begin + a.UpTo(a.busy-a.begin))
}

// drawTests draws shared jobs that begin at about that time.
func (a *generator) drawTests(at time.Duration) {
	if a.OneIn(2) {
		a.testAroundDeployment(at)
	} else {
		a.testBesideKeep(at)
	}
}

// mayBeShared is false for the options that the local API refuses beside shared.
func mayBeShared(v story.Run) bool {
	namesScopes := len(v.Scopes) > 0 && len(v.Any) == 0 && v.Units == 0
	replacesOthers := v.Supersede || v.Latest
	continuesPipeline := v.KeepFor > 0 || v.IfKept || v.After != ""
	isOwner := v.Ordinal > 0 || v.Reservation != "" || v.Check || v.Resets
	needsOrdinaryLease := replacesOthers || continuesPipeline || isOwner
	return namesScopes && !needsOrdinaryLease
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
	scope, second := a.addTestedScope(), a.addTestedScope()

	var tests []job
	for range 2 + a.IntN(2) {
		test := a.drawTest(at+a.UpTo(2*time.Second), scope)
		test.Scopes = oneOf(a, []string{scope}, []string{scope, second}, []string{second, scope})
		tests = append(tests, a.addJob(test))
	}
	if a.OneIn(2) {
		inner := a.nestedJob(oneOf(a, tests...), scope)
		inner.Shared = !a.OneIn(3)
		a.addJob(inner)
	}
	deployment := a.addJob(a.extraJob(at+time.Second+a.UpTo(4*time.Second), scope))
	later := a.extraJob(deployment.at+a.UpTo(4*time.Second), scope)
	later.Shared = true
	a.addJob(later)
	if !a.OneIn(3) {
		a.interruptJob(oneOf(a, tests...), min(at+2*time.Second+a.UpTo(8*time.Second), a.busy))
	}
}

func (a *generator) addTestedScope() (name string) {
	scope := story.Scope{Name: fmt.Sprint("environment:s", len(a.lines)), ReopenAfter: drawValueOrZero(a, 2, a.drawReopenAfter())}
	scope.Interruptions = scope.ReopenAfter > 0
	a.addLine(0, scope)
	return scope.Name
}

func (a *generator) drawTest(at time.Duration, scopes ...string) job {
	test := a.extraJob(at, scopes[0])
	test.Scopes = scopes
	test.Shared = true
	test.Raw = a.OneIn(2)
	test.Short = a.OneIn(2)
	test.Gated = a.OneIn(2)
	test.Each = a.UpTo(20 * time.Second)
	return test
}

// testBesideKeep draws a pipeline that deploys, keeps one or two scopes, tests its build in parallel, and goes on. A
// shared set and a deployment of other pipelines wait meanwhile.
func (a *generator) testBesideKeep(at time.Duration) {
	at = min(max(at-2*time.Second, a.begin), a.busy)
	both := []string{a.addTestedScope(), a.addTestedScope()}
	deployment := a.extraJob(at, both[0])
	deployment.Scopes = oneOf(a, both[:1], both)
	deployment.Pipeline = deployment.Job
	deployment.KeepFor = oneOf(a, 5*time.Second, 15*time.Second, time.Minute)
	deployment.Calls = 1
	deployment.Each = a.UpTo(2 * time.Second)
	a.addJob(deployment)

	for range 2 + a.IntN(2) {
		test := a.drawTest(at, oneOf(a, both[:1], deployment.Scopes, deployment.Scopes, both)...)
		a.addLaterJob(deployment, test, "/"+test.Job)
	}
	if !a.OneIn(3) {
		a.addLaterJob(deployment, a.extraJob(at, both[0]), "")
	}
	a.addJob(a.drawTest(at+a.UpTo(4*time.Second), someOf(a, 2, both)...))
	rival := a.extraJob(at+time.Second+a.UpTo(8*time.Second), oneOf(a, both...))
	rival.Supersede = a.OneIn(4)
	a.addJob(rival)
	a.disturbPipeline(deployment, min(at+3*time.Second+a.UpTo(8*time.Second), a.busy))
}

// addLaterJob makes j a job that demands the keep of first. part is appended to its lineage.
func (a *generator) addLaterJob(first, j job, part string) {
	j.Pipeline = first.Pipeline + part
	j.IfKept = true
	if !a.OneIn(8) { // otherwise it comes too early
		j.Needs = first.Job
		j.Pause = a.UpTo(4 * time.Second)
	}
	a.addJob(j)
}

// disturbPipeline may end the keep of a deployment early, or interrupt one of its tests.
func (a *generator) disturbPipeline(deployment job, at time.Duration) {
	switch a.IntN(5) {
	case 0:
		a.addLine(at, story.GiveBack{Pipeline: deployment.Pipeline, On: deployment.On, Scope: deployment.Scopes[0]})
	case 1:
		a.addLine(at, story.ForceRelease{Scope: deployment.Scopes[0]})
	case 2: // This test starts at a fixed time. One that needs the deployment may not have started yet.
		test := a.drawTest(at-time.Second-a.UpTo(time.Second), deployment.Scopes...)
		test.Pipeline = deployment.Pipeline + "/" + test.Job
		test.IfKept = true
		a.interruptJob(a.addJob(test), at)
	}
}
