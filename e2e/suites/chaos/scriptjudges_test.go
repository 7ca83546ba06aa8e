package chaos_test

import (
	"fmt"
	"slices"
	"time"
)

// The judges of this file read only what web1 has received, the exit codes, and the blocks that an operator saw.

// jobResult is a job that has ended.
type jobResult struct {
	jobSpec
	asked    time.Time
	started  time.Time // zero if its script never ran
	ended    time.Time
	exitCode int
	lastLine string // of its output
}

func (j jobResult) String() string {
	return fmt.Sprintf("%s (%s, %s, on %s, exit code %d)", j.name, j.shape, j.way, j.runner, j.exitCode)
}

// faultResult is a fault that has occurred.
type faultResult struct {
	kind   faultKind
	victim jobSpec
	began  time.Time
	ended  time.Time // with its aftermath
}

// scriptHistory is what has happened in one run.
type scriptHistory struct {
	records []record
	jobs    []jobResult
	faults  []faultResult
	blocks  []*block
}

// findStaleRecords returns the records that have arrived after one of a later holder of their scope, and those
// under the epoch of another job. It also counts the epochs that have written in time. Tests have no epoch, so
// findOverlaps judges their records.
func (h scriptHistory) findStaleRecords() (stale []record, holders int) {
	byArrival := func(a, b record) int { return a.arrived.Compare(b.arrived) }
	newest := map[string]record{} // by scope
	tests := h.listTestsByName()
	for _, r := range slices.SortedStableFunc(slices.Values(h.records), byArrival) {
		if _, isOfTest := tests[r.job]; isOfTest {
			continue
		}
		holder := newest[r.scope]
		switch {
		case r.epoch > holder.epoch:
			newest[r.scope] = r
			holders++
		case r.epoch < holder.epoch || r.job != holder.job:
			stale = append(stale, r)
		}
	}
	return stale, holders
}

// findJobsWithLostRecords returns the jobs that have exited with 0, although a record is missing or came twice.
func (h scriptHistory) findJobsWithLostRecords() (lost []jobResult) {
	arrived := map[string][]int{} // by job
	for _, r := range h.records {
		arrived[r.job] = append(arrived[r.job], r.number)
	}
	for _, j := range h.jobs {
		var sent []int
		for number := range j.records {
			sent = append(sent, number+1)
		}
		slices.Sort(arrived[j.name])
		if j.exitCode == 0 && !slices.Equal(sent, arrived[j.name]) {
			lost = append(lost, j)
		}
	}
	return lost
}

// findNeedlessChecks returns the blocks that needed an operator, although the stated time should have ended them.
// Of the causes that need a check, this load has only the data loss. Its scripts give up no write, start no process
// that can survive a kill, and use no HTTP provider, declared effect, key or container.
func (h scriptHistory) findNeedlessChecks() (needless []string) {
	for _, b := range h.blocks {
		if b.neededOperator && !b.followsDataLoss {
			needless = append(needless, h.describeBlock(b))
		}
	}
	return needless
}

func (h scriptHistory) describeBlock(b *block) string {
	return fmt.Sprintf("%s (%s) %q %s", b.scope, b.cause, b.reason, h.describeJob(b.job))
}

// exposure is the worst that a job has met.
type exposure int

const (
	metNoFault exposure = iota
	metMildFaults
	metSevereFault
)

func (h scriptHistory) findExposure(j jobResult) exposure {
	worst := metNoFault
	for _, f := range h.listFaultsOf(j) {
		if !f.kind.isMild {
			return metSevereFault
		}
		worst = metMildFaults
	}
	return worst
}

// listFaultsOf leaves out the faults that a job has outlasted in the queue.
func (h scriptHistory) listFaultsOf(j jobResult) (met []faultResult) {
	since := j.started
	if since.IsZero() {
		since = j.asked
	}
	for _, f := range h.faults {
		overlaps := f.began.Before(j.ended) && f.ended.After(since)
		if f.reaches(j) && overlaps {
			met = append(met, f)
		}
	}
	return met
}

func (f faultResult) reaches(j jobResult) bool {
	switch f.kind.reach {
	case oneJob:
		return f.victim.name == j.name
	case oneRunner:
		return f.victim.runner == j.runner
	case everyJob:
	}
	return true
}

// isHarmed is false for a job that was only turned away at the block of another one.
func (h scriptHistory) isHarmed(j jobResult) bool {
	wasTurnedAway := j.started.IsZero() && j.exitCode == exitBlocked
	hasFailed := j.exitCode != 0 && !wasTurnedAway
	return hasFailed || h.hasBlocked(j)
}

func (h scriptHistory) hasBlocked(j jobResult) bool {
	return slices.ContainsFunc(h.blocks, func(b *block) bool { return b.job == j.name })
}

// listJobs returns the jobs with an exposure, and those of them that were harmed.
func (h scriptHistory) listJobs(e exposure) (all, harmed []jobResult) {
	for _, j := range h.jobs {
		if h.findExposure(j) != e {
			continue
		}
		all = append(all, j)
		if h.isHarmed(j) {
			harmed = append(harmed, j)
		}
	}
	return all, harmed
}

// describeJob names a job with all that it has met. It returns only the name if no such job has ended.
func (h scriptHistory) describeJob(name string) string {
	i := slices.IndexFunc(h.jobs, func(j jobResult) bool { return j.name == name })
	if i < 0 {
		return name
	}
	j := h.jobs[i]
	var met []string
	for _, f := range h.listFaultsOf(j) {
		met = append(met, f.kind.name)
	}
	text := fmt.Sprintf("%s met %v", j, met)
	if j.started.IsZero() {
		text += ", and never started"
	}
	if h.hasBlocked(j) {
		text += ", and blocked its scope"
	}
	return text
}
