package chaos_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A test does not learn its epoch, and a restore loses what the authority knew. So these judges compare times.

// scopeUse is a time in which a job must have had its scope: from the start of its script to its last record.
type scopeUse struct {
	jobResult
	from  time.Time
	until time.Time
}

func (u scopeUse) overlaps(other scopeUse) bool {
	isAnotherJob := u.scope == other.scope && u.name != other.name
	return isAnotherJob && u.from.Before(other.until) && other.from.Before(u.until)
}

// hasWaitedFor reports whether u has asked for the scope during the other use or before it, and has got it later.
func (u scopeUse) hasWaitedFor(other scopeUse) bool {
	return u.scope == other.scope && u.asked.Before(other.until) && u.from.After(other.until)
}

// listUses leaves out a job without records. Its script may have started after the end of its lease.
func (h scriptHistory) listUses() (tests, deployments []scopeUse) {
	arrivals := map[string][]time.Time{} // by job
	for _, r := range h.records {
		arrivals[r.job] = append(arrivals[r.job], r.arrived)
	}
	for _, j := range h.jobs {
		times := arrivals[j.name]
		if len(times) == 0 {
			continue
		}
		use := scopeUse{jobResult: j, from: j.started, until: slices.MaxFunc(times, time.Time.Compare)}
		if j.started.IsZero() { // its run has ended before the script printed anything
			use.from = slices.MinFunc(times, time.Time.Compare)
		}
		if j.isTest {
			tests = append(tests, use)
		} else {
			deployments = append(deployments, use)
		}
	}
	return tests, deployments
}

func (h scriptHistory) listTestsByName() map[string]jobResult {
	tests := map[string]jobResult{}
	for _, j := range h.jobs {
		if j.isTest {
			tests[j.name] = j
		}
	}
	return tests
}

// overlap is a test and a deployment that have used one scope at the same time.
type overlap struct{ test, deployment scopeUse }

// findOverlaps also finds a late record of a test when the deployment after that test has already ended.
func (h scriptHistory) findOverlaps() (found []overlap) {
	tests, deployments := h.listUses()
	for _, test := range tests {
		for _, deployment := range deployments {
			if test.overlaps(deployment) {
				found = append(found, overlap{test, deployment})
			}
		}
	}
	return found
}

// findBlocksOfTests leaves out the scope around a nested test, whose lease is an ordinary one.
func (h scriptHistory) findBlocksOfTests() (found []string) {
	tests := h.listTestsByName()
	for _, b := range h.blocks {
		test, isOfTest := tests[b.job]
		if isOfTest && b.scope == test.scope && !b.followsDataLoss {
			found = append(found, h.describeBlock(b))
		}
	}
	return found
}

// meetings counts the jobs that show that a run has exercised the shared mode.
type meetings struct {
	testsTogether         int
	testsBehindDeployment int
	deploymentsBehindTest int
}

func (h scriptHistory) countMeetings() (met meetings) {
	tests, deployments := h.listUses()
	for _, test := range tests {
		if slices.ContainsFunc(tests, test.overlaps) {
			met.testsTogether++
		}
		if slices.ContainsFunc(deployments, test.hasWaitedFor) {
			met.testsBehindDeployment++
		}
	}
	for _, deployment := range deployments {
		if slices.ContainsFunc(tests, deployment.hasWaitedFor) {
			met.deploymentsBehindTest++
		}
	}
	return met
}

// addJob adds a job that has asked at second 0. Its script starts at a second, and its records arrive at others.
func (h *scriptHistory) addJob(spec jobSpec, start int, arrivals ...int) {
	h.jobs = append(h.jobs, jobResult{jobSpec: spec, asked: atSecond(0), started: atSecond(start)})
	for _, second := range arrivals {
		h.records = append(h.records, record{arrived: atSecond(second), scope: spec.scope, job: spec.name})
	}
}

func TestScriptJudge_FindsOverlaps(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		scope     string
		start     int
		arrivals  []int
		isOverlap bool
	}{
		"before the deployment":               {prodScope, 1, []int{2, 9}, false},
		"after the deployment":                {prodScope, 21, []int{22}, false},
		"on another scope":                    {stagingScope, 11, []int{15}, false},
		"without records":                     {prodScope, 15, nil, false},
		"before the deployment's first write": {prodScope, 1, []int{2, 11}, true},
		"inside the deployment":               {prodScope, 14, []int{15}, true},
		"a late record":                       {prodScope, 1, []int{2, 30}, true},
		"a late record of the deployment":     {prodScope, 19, []int{22}, true},
	} {
		t.Run(name, func(t *testing.T) {
			var h scriptHistory
			h.addJob(jobSpec{name: "deployment", scope: prodScope}, 10, 12, 20)
			h.addJob(jobSpec{name: "test", scope: c.scope, isTest: true}, c.start, c.arrivals...)
			require.Equal(t, c.isOverlap, len(h.findOverlaps()) == 1)
		})
	}
}

func TestScriptJudge_FindsBlocksOfTests(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		block   block
		isFound bool
	}{
		"of a test":           {block{scope: prodScope, job: "test"}, true},
		"of a deployment":     {block{scope: prodScope, job: "deployment"}, false},
		"of the scope around": {block{scope: "acme/environment:around-test", job: "test"}, false},
		"after a data loss":   {block{scope: prodScope, job: "test", followsDataLoss: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := scriptHistory{blocks: []*block{&c.block}}
			h.addJob(jobSpec{name: "deployment", scope: prodScope}, 1)
			h.addJob(jobSpec{name: "test", scope: prodScope, isTest: true}, 2)
			require.Equal(t, c.isFound, len(h.findBlocksOfTests()) == 1)
		})
	}
}

func TestScriptJudge_CountsMeetings(t *testing.T) {
	t.Parallel()
	var h scriptHistory
	h.addJob(jobSpec{name: "first", scope: prodScope, isTest: true}, 1, 4)
	h.addJob(jobSpec{name: "elsewhere", scope: stagingScope}, 5, 6)
	require.Zero(t, h.countMeetings())

	h.addJob(jobSpec{name: "second", scope: prodScope, isTest: true}, 2, 3)
	h.addJob(jobSpec{name: "deployment", scope: prodScope}, 5, 6)
	h.addJob(jobSpec{name: "third", scope: prodScope, isTest: true}, 7, 8)
	require.Equal(t, meetings{testsTogether: 2, testsBehindDeployment: 1, deploymentsBehindTest: 1}, h.countMeetings())
}
