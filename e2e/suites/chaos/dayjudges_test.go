package chaos_test

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// The judges of this file read only what web1 has received, and the exit code and the status file of each job.

// dayHistory is what has happened on one day.
type dayHistory struct {
	scriptHistory
	results map[string]dayResult // by name
}

func (h *dayHistory) addResult(r dayResult) {
	h.jobs = append(h.jobs, r.jobResult)
	h.results[r.name] = r
}

// listResults returns the jobs with one of the roles, or else all.
func (h dayHistory) listResults(roles ...dayRole) (found []dayResult) {
	for _, j := range h.jobs {
		r := h.results[j.name]
		if len(roles) == 0 || slices.Contains(roles, r.plan.role) {
			found = append(found, r)
		}
	}
	return found
}

// findTestsDuringDeployments counts each write of a test for all of its services.
func (h dayHistory) findTestsDuringDeployments() (found []string) {
	tests, deployments := h.listUses()
	for _, test := range tests {
		for _, deployment := range deployments {
			service := h.results[deployment.name].plan.services[0]
			usesService := slices.Contains(h.results[test.name].plan.services, service)
			isSimultaneous := test.from.Before(deployment.until) && deployment.from.Before(test.until)
			if usesService && isSimultaneous {
				found = append(found, fmt.Sprintf("on %s, %s beside %s", service, h.describeUse(test), h.describeUse(deployment)))
			}
		}
	}
	return found
}

func (h dayHistory) findDeadlocks() (found []string) {
	for _, r := range h.listResults() {
		if r.status.Reason == "deadlock" || r.status.Reason == "self-deadlock" {
			found = append(found, h.describeResult(r))
		}
	}
	return found
}

func (h dayHistory) describeResult(r dayResult) string {
	return fmt.Sprintf("%s, %s (%s): %.300q", h.describeJob(r.name), r.status.Reason, r.status.Cause, r.lastLine)
}

// serviceWrite is a record of a deployment.
type serviceWrite struct {
	record
	by dayResult
}

// listWritesByService returns the records of deployments in the order of their arrival.
func (h dayHistory) listWritesByService() map[string][]serviceWrite {
	byArrival := func(a, b record) int { return a.arrived.Compare(b.arrived) }
	writes := map[string][]serviceWrite{}
	for _, r := range slices.SortedStableFunc(slices.Values(h.records), byArrival) {
		by := h.results[r.job]
		if !by.plan.isTest() {
			writes[r.scope] = append(writes[r.scope], serviceWrite{r, by})
		}
	}
	return writes
}

// listHalfDeployedServices returns those whose newest holder has written, and has not succeeded. It goes by the
// epoch, so that the repair hides no late write of an older holder.
func (h dayHistory) listHalfDeployedServices() (services []string) {
	for service, writes := range h.listWritesByService() {
		newest := writes[0]
		for _, w := range writes {
			if w.epoch > newest.epoch {
				newest = w
			}
		}
		if !newest.by.hasSucceeded() {
			services = append(services, service)
		}
	}
	return services
}

// findWrongBuilds returns the services whose last write is not of the successful job that started last.
func (h dayHistory) findWrongBuilds() (found []string) {
	lastSuccess := map[string]dayResult{}
	for _, r := range h.listResults() {
		service := r.plan.services[0]
		isSuccess := !r.plan.isTest() && r.hasSucceeded()
		if isSuccess && r.started.After(lastSuccess[service].started) {
			lastSuccess[service] = r
		}
	}
	writes := h.listWritesByService()
	for _, service := range slices.Sorted(maps.Keys(writes)) {
		live := writes[service][len(writes[service])-1].by
		want := lastSuccess[service]
		if live.name != want.name {
			found = append(found, fmt.Sprintf("%s has build %d of %s, and not build %d of %s",
				service, live.plan.build, h.describeJob(live.name), want.plan.build, want.name))
		}
	}
	return found
}

// findFallenOrdinals returns the jobs that have written an older build after a success, and are no rollback.
func (h dayHistory) findFallenOrdinals() (found []string) {
	for service, writes := range h.listWritesByService() {
		var highest dayResult
		for _, w := range writes {
			job := w.by.plan
			isOlder := job.hasOrdinal() && job.build < highest.plan.build
			if isOlder && job.role != rollbackDeployment {
				found = append(found, fmt.Sprintf("%s got build %d of %s after build %d of %s",
					service, job.build, h.describeJob(w.job), highest.plan.build, h.describeJob(highest.name)))
			}
			if w.by.hasSucceeded() && job.build > highest.plan.build {
				highest = w.by
			}
		}
	}
	return slices.Compact(found)
}

// findTestsOfOtherBuilds returns the tests of a pipeline that have met another build than their own.
func (h dayHistory) findTestsOfOtherBuilds() (found []string) {
	writes := h.listWritesByService()
	for _, r := range h.records {
		test := h.results[r.job].plan
		if test.role != pipelineTest {
			continue
		}
		live := 0
		for _, w := range writes[r.scope] {
			if w.arrived.Before(r.arrived) {
				live = w.by.plan.build
			}
		}
		if live != test.build {
			found = append(found, fmt.Sprintf("%s of build %d has met build %d", h.describeJob(r.job), test.build, live))
		}
	}
	return found
}

// findUnexpectedEndings returns the jobs that have met no fault and no cancel, and did not end as planned.
func (h dayHistory) findUnexpectedEndings() (found []string) {
	for _, r := range h.listResults() {
		isUndisturbed := r.plan.cancelAfter == 0 && h.findExposure(r.jobResult) == metNoFault
		if isUndisturbed && !h.hasEndedAsExpected(r) {
			found = append(found, h.describeResult(r))
		}
	}
	return found
}

func (h dayHistory) hasEndedAsExpected(r dayResult) bool {
	switch {
	case !r.started.IsZero():
		return r.exitCode == r.plan.plannedExitCode()
	case r.status.Reason == "not-kept":
		return r.plan.role == pipelineTest && h.hasFaultWithin(r.asked.Add(-pipelineKeep), r.ended)
	}
	return r.hasGivenUp() || r.isOutdated() || r.exitCode == exitBlocked
}

func (h dayHistory) hasFaultWithin(from, until time.Time) bool {
	return slices.ContainsFunc(h.faults, func(f faultResult) bool { return f.began.Before(until) && f.ended.After(from) })
}

func (r dayResult) hasGivenUp() bool { return r.status.Reason == "wait-timeout" }

func (r dayResult) isOutdated() bool { return r.status.Reason == "outdated" }

// longKeep is the time from the failed deployment that has kept its scope to the job that has continued the keep.
type longKeep struct{ from, until time.Time }

func (k longKeep) contains(t time.Time) bool { return t.After(k.from) && t.Before(k.until) }

// findLongKeep returns false if the keep has not begun, or was not there for the job that should continue it.
func (h dayHistory) findLongKeep() (keep longKeep, hasLasted bool) {
	for _, r := range h.listResults(keepingDeployment, continuingDeployment) {
		if r.hasKept() {
			keep.from = r.ended
		}
		if r.plan.role == continuingDeployment {
			keep.until = r.asked
			return keep, !keep.from.IsZero() && r.status.Reason != "not-kept"
		}
	}
	return keep, false
}

// findIntruders returns the jobs that have written under the kept scope during its keep.
func (h dayHistory) findIntruders(keep longKeep) (found []string) {
	for _, r := range h.records {
		job := h.results[r.job]
		needsKeptScope := job.scope == stagingScope || slices.Contains(job.plan.services, keptService)
		if keep.contains(r.arrived) && needsKeptScope {
			found = append(found, h.describeJob(r.job))
		}
	}
	return found
}

// countDeploymentsDuring counts those of other services that have asked during a keep, and those of them that have
// succeeded within a time and before its end.
func (h dayHistory) countDeploymentsDuring(keep longKeep, within time.Duration) (asked, succeeded int) {
	for _, r := range h.listResults(plainDeployment, pipelineDeployment, rollbackDeployment) {
		if r.plan.services[0] == keptService || !keep.contains(r.asked) {
			continue
		}
		asked++
		isInTime := keep.contains(r.ended) && r.ended.Sub(r.asked) < within
		if r.hasSucceeded() && isInTime {
			succeeded++
		}
	}
	return asked, succeeded
}
