package chaos_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A day of ten minutes has 300 deployments and 200 tests.
const (
	serviceCount       = 30
	deploymentInterval = 2 * time.Second
	testInterval       = 3 * time.Second
)

// testSizes are the numbers of services that a test uses. Each entry is equally likely.
var testSizes = []int{2, 2, 2, 3, 3, 3, 5, 5, 10, serviceCount}

// dayRole says what a job of the day is for.
type dayRole string

const (
	plainDeployment dayRole = "deployment"
	// lateDeployment has an older build than an earlier deployment of its service.
	lateDeployment     dayRole = "late-deployment"
	rollbackDeployment dayRole = "rollback"
	// pipelineDeployment keeps its scope for the jobs with the role pipelineTest.
	pipelineDeployment dayRole = "pipeline"
	// keepingDeployment fails, and keeps its scope for half of the day. Then continuingDeployment ends that keep.
	keepingDeployment    dayRole = "keeper"
	continuingDeployment dayRole = "continuation"
	// repairDeployment follows the day where the last deployment of a service has not succeeded.
	repairDeployment dayRole = "repair"

	plainTest    dayRole = "test"
	pipelineTest dayRole = "pipeline-test"
)

// dayJob is a job of the day, before it runs.
type dayJob struct {
	role        dayRole
	due         time.Duration // after the start of the day
	machine     int           // the index of its runner
	services    []string      // a deployment has one
	build       int           // that it deploys, or that a pipeline's test expects
	lineage     string
	way         string
	records     int
	cancelAfter time.Duration // 0: nobody cancels it
}

func (j dayJob) isTest() bool { return j.role == plainTest || j.role == pipelineTest }

// formatService returns the name of a service in the records, which is also that of its own scope.
func formatService(index int) string { return fmt.Sprintf("%s-%02d", stagingScope, index+1) }

// planDay returns the deployments and the tests of a day. The seed and the length alone decide them.
func planDay(seed uint64, length time.Duration) []dayJob {
	rng := rand.New(rand.NewPCG(seed, 3))
	var jobs []dayJob
	for range length / deploymentInterval {
		jobs = append(jobs, drawDayDeployment(rng, jobs))
	}
	for i := range int(length / testInterval) {
		test := drawDayJob(rng, plainTest, i, testInterval)
		for _, index := range rng.Perm(serviceCount)[:pick(rng, testSizes)] {
			test.services = append(test.services, formatService(index))
		}
		jobs = append(jobs, test)
	}
	return jobs
}

// drawDayJob returns the job for one interval. Its ways need little CPU time.
func drawDayJob(rng *rand.Rand, role dayRole, index int, interval time.Duration) dayJob {
	j := dayJob{
		role:    role,
		due:     time.Duration(index)*interval + time.Duration(rng.Int64N(int64(interval))),
		machine: rng.IntN(len(runnerNames)),
		way:     pick(rng, []string{"tcp", "tcp", "one-way", "http"}),
		records: 2 + rng.IntN(4),
	}
	if index%25 == 6 {
		j.cancelAfter = time.Duration(1+rng.IntN(10)) * 100 * time.Millisecond
	}
	return j
}

// drawDayDeployment gives the roles by position, so that a short day has each of them.
func drawDayDeployment(rng *rand.Rand, earlier []dayJob) dayJob {
	index := len(earlier)
	j := drawDayJob(rng, plainDeployment, index, deploymentInterval)
	j.services = []string{formatService(rng.IntN(serviceCount))}
	j.build = 10 * (index + 1)
	if index%5 == 3 {
		j.way = polledRollout
	}
	switch {
	case index%10 == 2:
		j.role = pipelineDeployment
		j.lineage = fmt.Sprintf("pipeline-%d", j.build)
	case index%10 == 5:
		j.role = lateDeployment
		j.goBehind(earlier[index-5])
	case index%20 == 9:
		j.role = rollbackDeployment
		j.goBehind(earlier[index-8])
	}
	return j
}

// goBehind gives j the service of another deployment, and an older build.
func (j *dayJob) goBehind(other dayJob) {
	j.services = other.services
	j.build = other.build - 1
}

func TestDayPlan_HasTheJobsOfThirtyServicesInTenMinutes(t *testing.T) {
	t.Parallel()
	jobs := planDay(1, 10*time.Minute)
	require.Equal(t, jobs, planDay(1, 10*time.Minute))
	roles := map[dayRole]int{}
	deployed := map[string]bool{}
	var sizes []int
	for _, j := range jobs {
		roles[j.role]++
		if j.isTest() {
			sizes = append(sizes, len(j.services))
		} else {
			deployed[j.services[0]] = true
		}
	}
	want := map[dayRole]int{plainDeployment: 225, pipelineDeployment: 30, lateDeployment: 30, rollbackDeployment: 15, plainTest: 200}
	require.Equal(t, want, roles)
	require.Len(t, deployed, 30)
	require.Equal(t, 2, slices.Min(sizes))
	require.Equal(t, 30, slices.Max(sizes))
}
