package sim_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/sim"
	"github.com/forgeyard/concurrency/e2e/sim/agenda"
)

// Three workers keep two boards busy with tests, and a job asks for both boards. With -v, the test prints its wait.
func TestJobForTwoBoards_StartsBesideBusyWorkers(t *testing.T) {
	t.Parallel()
	const (
		gitLabJobs = "process=runner acquire=2h"
		threads    = "process=program"
	)
	for _, tt := range []struct {
		name    string
		workers string
		length  time.Duration // of a test
		wait    time.Duration // in release 0.8
	}{
		{"GitLab jobs", gitLabJobs, 3 * time.Second, 6 * time.Second},
		{"GitLab jobs", gitLabJobs, 10 * time.Minute, 704 * time.Second},
		{"GitLab jobs", gitLabJobs, time.Hour, 4209 * time.Second},
		{"threads", threads, 3 * time.Second, 7 * time.Second},
		{"threads", threads, 10 * time.Minute, 1305 * time.Second},
		{"threads", threads, time.Hour, 9494 * time.Second},
	} {
		t.Run(fmt.Sprint(tt.name, "/", tt.length), func(t *testing.T) {
			t.Parallel()
			noise := 2*time.Second + tt.wait/100 // of the rechecks of the authority, and of the pauses between calls
			arrival := findArrival(tt.length)
			text := writeBusyLab(tt.workers, tt.length) + fmt.Sprintf("\n%s expect both is=done", arrival+tt.wait+noise)
			h := sim.Play(parseStory(t, text), agenda.Outline)
			require.False(t, h.Verdict.Broken(), "the story breaks %s", h.Verdict)
			t.Logf("the job for two boards has waited for %s", findEnd(t, h, "both")-arrival)
		})
	}
}

// firstTest is when the first worker begins. The others follow in thirds of a test.
const firstTest = 30 * time.Second

// findArrival returns when the job for two boards comes: all workers have begun, and no test has ended.
func findArrival(length time.Duration) time.Duration { return firstTest + length*5/6 }

// writeBusyLab returns the story. The job for two boards ends as soon as it has them.
func writeBusyLab(workers string, length time.Duration) string {
	text := `
		0s scope device:one model=a max-hold=2h
		0s scope device:two model=a max-hold=2h
		0s scope device:@any wait-timeout=6h
		0s authority east replicas=2
		0s node a
		0s node b`
	each := min(length, time.Minute) // a longer call would count as a lack of progress
	for i := range 3 {
		begin := firstTest + length*time.Duration(i)/3
		text += fmt.Sprintf("\n%s run worker%d on=a any=a %s wait=6h loop=4 calls=%d each=%s", begin, i, workers, length/each, each)
	}
	return text + fmt.Sprintf("\n%s run both on=b any=a,a wait=6h calls=1 each=1ms", findArrival(length))
}

func findEnd(t *testing.T, h sim.History, job string) time.Duration {
	t.Helper()
	for _, note := range h.Notes {
		if at, isEnd := strings.CutSuffix(note, " "+job+" is done"); isEnd {
			end, err := time.ParseDuration(strings.TrimSpace(at))
			require.NoError(t, err)
			return end
		}
	}
	require.FailNow(t, "the job has not succeeded", strings.Join(h.Notes, "\n"))
	return 0
}
