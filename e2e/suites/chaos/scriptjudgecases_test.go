package chaos_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func atSecond(n int) time.Time { return time.Unix(int64(1000+n), 0) }

func TestScriptJudge_FindsStaleRecords(t *testing.T) {
	t.Parallel()
	first := record{arrived: atSecond(1), scope: prodScope, epoch: 1, job: "a"}
	successor := record{arrived: atSecond(3), scope: prodScope, epoch: 2, job: "b"}
	for name, c := range map[string]struct {
		last    record
		isStale bool
	}{
		"of the holder":            {record{arrived: atSecond(4), scope: prodScope, epoch: 2, job: "b"}, false},
		"of another scope":         {record{arrived: atSecond(4), scope: stagingScope, epoch: 1, job: "c"}, false},
		"in time, but read late":   {record{arrived: atSecond(2), scope: prodScope, epoch: 1, job: "a"}, false},
		"after the successor":      {record{arrived: atSecond(4), scope: prodScope, epoch: 1, job: "a"}, true},
		"under the epoch of b":     {record{arrived: atSecond(4), scope: prodScope, epoch: 2, job: "c"}, true},
		"of b with an older epoch": {record{arrived: atSecond(4), scope: prodScope, epoch: 1, job: "b"}, true},
	} {
		stale, _ := scriptHistory{records: []record{first, successor, c.last}}.findStaleRecords()
		if c.isStale {
			require.Equal(t, []record{c.last}, stale, name)
		} else {
			require.Empty(t, stale, name)
		}
	}
}

func TestScriptJudge_FindsLostRecords(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		numbers  []int
		exitCode int
		isLost   bool
	}{
		"all":                      {numbers: []int{1, 3, 2}},
		"some of a job that fails": {numbers: []int{1}, exitCode: 1},
		"none":                     {isLost: true},
		"the last is missing":      {numbers: []int{1, 2}, isLost: true},
		"one twice":                {numbers: []int{1, 2, 2, 3}, isLost: true},
		"one in place of another":  {numbers: []int{1, 1, 3}, isLost: true},
	} {
		h := scriptHistory{jobs: []jobResult{{name: "a", records: 3, exitCode: c.exitCode}}}
		for _, number := range c.numbers {
			h.records = append(h.records, record{job: "a", number: number})
		}
		require.Equal(t, c.isLost, len(h.findJobsWithLostRecords()) == 1, name)
	}
}

func TestScriptJudge_FindsHarmWithoutAFault(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		job      jobResult
		blocks   []*block
		isHarmed bool
	}{
		"success":                  {job: jobResult{started: atSecond(1)}},
		"turned away":              {job: jobResult{exitCode: exitBlocked}, blocks: []*block{{job: "b"}}},
		"failure":                  {job: jobResult{started: atSecond(1), exitCode: 255}, isHarmed: true},
		"failure in the queue":     {job: jobResult{exitCode: 117}, isHarmed: true},
		"118 after its start":      {job: jobResult{started: atSecond(1), exitCode: exitBlocked}, isHarmed: true},
		"success that has blocked": {job: jobResult{started: atSecond(1)}, blocks: []*block{{job: "a"}}, isHarmed: true},
	} {
		c.job.name = "a"
		_, harmed := scriptHistory{jobs: []jobResult{c.job}, blocks: c.blocks}.listJobs(metNoFault)
		require.Equal(t, c.isHarmed, len(harmed) == 1, name)
	}
}

func TestScriptJudge_FindsNeedlessChecks(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		block      block
		isNeedless bool
	}{
		"reopened by itself": {block: block{cause: "silent-node"}},
		"a data loss":        {block: block{followsDataLoss: true, neededOperator: true}},
		"a lost runner":      {block: block{cause: "silent-node", neededOperator: true}, isNeedless: true},
	} {
		needless := scriptHistory{blocks: []*block{&c.block}}.findNeedlessChecks()
		require.Equal(t, c.isNeedless, len(needless) == 1, name)
	}
}

func TestScriptJudge_ExcusesOnlyJobsThatAFaultHasReached(t *testing.T) {
	t.Parallel()
	own := jobSpec{name: "a", runner: "runner-1"}
	neighbour := jobSpec{name: "b", runner: "runner-1"}
	distant := jobSpec{name: "c", runner: "runner-2"}
	j := jobResult{jobSpec: own, asked: atSecond(0), started: atSecond(10), ended: atSecond(20)}
	for name, c := range map[string]struct {
		kind   faultKind
		victim jobSpec
		second int
		want   exposure
	}{
		"its cancel":                 {faultKind{reach: oneJob}, own, 15, metSevereFault},
		"the cancel of another":      {faultKind{reach: oneJob}, neighbour, 15, metNoFault},
		"a crash of its runner":      {faultKind{reach: oneRunner}, neighbour, 15, metSevereFault},
		"a crash of another":         {faultKind{reach: oneRunner}, distant, 15, metNoFault},
		"a restart of the authority": {faultKind{reach: everyJob, isMild: true}, distant, 15, metMildFaults},
		"a fault before its start":   {faultKind{reach: everyJob}, distant, 5, metNoFault},
		"a fault after its end":      {faultKind{reach: everyJob}, distant, 25, metNoFault},
	} {
		f := faultResult{kind: c.kind, victim: c.victim, began: atSecond(c.second), ended: atSecond(c.second + 1)}
		require.Equal(t, c.want, scriptHistory{faults: []faultResult{f}}.findExposure(j), name)
	}
}
