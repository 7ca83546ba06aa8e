package chaos_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// daySketch is a job of a made-up day. It starts at a second, and its records arrive at others.
type daySketch struct {
	role     dayRole
	services []int
	build    int
	start    int
	arrivals []int
	exitCode int
	reason   string
}

func sketchDay(jobs ...daySketch) dayHistory {
	h := dayHistory{results: map[string]dayResult{}}
	for i, s := range jobs {
		r := dayResult{plan: dayJob{role: s.role, build: s.build}, status: runStatus{Reason: s.reason}}
		for _, index := range s.services {
			r.plan.services = append(r.plan.services, formatService(index))
		}
		r.name = fmt.Sprint(s.role, "-", i)
		r.isTest = r.plan.isTest()
		r.exitCode = s.exitCode
		if len(s.arrivals) > 0 {
			r.started = atSecond(s.start)
		}
		for _, second := range s.arrivals {
			h.records = append(h.records, record{arrived: atSecond(second), scope: r.plan.services[0], job: r.name})
		}
		h.addResult(r)
	}
	return h
}

func TestDayJudge_FindsEachViolation(t *testing.T) {
	t.Parallel()
	first := daySketch{role: plainDeployment, services: []int{0}, build: 42, start: 10, arrivals: []int{12, 20}}
	keep := longKeep{atSecond(25), atSecond(50)}
	judges := map[string]func(dayHistory) []string{
		"overlap":     dayHistory.findTestsDuringDeployments,
		"deadlock":    dayHistory.findDeadlocks,
		"wrong build": dayHistory.findWrongBuilds,
		"fall":        dayHistory.findFallenOrdinals,
		"other build": dayHistory.findTestsOfOtherBuilds,
		"ending":      dayHistory.findUnexpectedEndings,
		"intruder":    func(h dayHistory) []string { return h.findIntruders(keep) },
	}
	for name, c := range map[string]struct {
		second daySketch
		want   []string
	}{
		"a test of other services":     {daySketch{role: plainTest, services: []int{1, 2}, start: 14, arrivals: []int{15}}, nil},
		"a test after the deployment":  {daySketch{role: plainTest, services: []int{1, 0}, start: 21, arrivals: []int{22}}, nil},
		"a test during the deployment": {daySketch{role: plainTest, services: []int{1, 0}, start: 14, arrivals: []int{15}}, []string{"overlap"}},
		"a test during the keep":       {daySketch{role: plainTest, services: []int{1, 0}, start: 30, arrivals: []int{31}}, []string{"intruder"}},
		"a test that gives up":         {daySketch{role: plainTest, services: []int{0}, exitCode: 113, reason: "wait-timeout"}, nil},
		"a refused test":               {daySketch{role: plainTest, services: []int{0}, exitCode: 117, reason: "refused"}, []string{"ending"}},
		"a deadlock":                   {daySketch{role: plainTest, services: []int{0}, exitCode: 117, reason: "deadlock"}, []string{"deadlock", "ending"}},
		"a test of its own build":      {daySketch{role: pipelineTest, services: []int{0}, build: 42, start: 21, arrivals: []int{22}}, nil},
		"a test of another build":      {daySketch{role: pipelineTest, services: []int{0}, build: 41, start: 21, arrivals: []int{22}}, []string{"other build"}},
		"a rollback":                   {daySketch{role: rollbackDeployment, services: []int{0}, build: 41, start: 21, arrivals: []int{22}}, nil},
		"an older build":               {daySketch{role: lateDeployment, services: []int{0}, build: 41, start: 21, arrivals: []int{22}}, []string{"fall"}},
		"a late write":                 {daySketch{role: plainDeployment, services: []int{0}, build: 42, start: 1, arrivals: []int{2, 22}}, []string{"wrong build"}},
	} {
		t.Run(name, func(t *testing.T) {
			h := sketchDay(first, c.second)
			var objecting []string
			for judge, find := range judges {
				if len(find(h)) > 0 {
					objecting = append(objecting, judge)
				}
			}
			require.ElementsMatch(t, c.want, objecting)
		})
	}
}

func TestDayJudge_CountsOnlyPromptDeploymentsDuringTheKeep(t *testing.T) {
	t.Parallel()
	h := sketchDay()
	for _, end := range []int{12, 45, 200} {
		r := dayResult{plan: dayJob{role: plainDeployment, services: []string{formatService(1)}},
			name: fmt.Sprint(end), asked: atSecond(10), ended: atSecond(end)}
		h.addResult(r)
	}
	asked, succeeded := h.countDeploymentsDuring(longKeep{atSecond(0), atSecond(100)}, 30*time.Second)
	require.Equal(t, 3, asked)
	require.Equal(t, 1, succeeded)
}
