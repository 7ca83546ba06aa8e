package devices_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

const (
	soakJobs    = 200
	jobsAtOnce  = 6
	soakTimeout = 20 * time.Minute
)

// soakScript runs the script of the guide, leaves a file with the job's name, and prints what it sees.
const soakScript = `
echo "$FORGEYARD_LABEL_SERIAL $(date +%s%N)"
export TMPDIR=$HOME
. "$HOME/ui-tests.sh" >&2
adb shell touch "/data/local/tmp/$0" >&2
sleep 0.3
adb shell getprop ro.serialno
adb shell ls /data/local/tmp/
adb devices | grep -c 'device$'`

// SEED chooses another schedule of faults.
func TestALabServes200JobsWithoutAnOperatorWhilePhonesAndHostsFail(t *testing.T) {
	if os.Getenv("LONG") == "" {
		t.Skip("takes minutes: set LONG=1")
	}
	requireProgram(t, "adb")
	if !ownnet.Enter(t) {
		return
	}
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("SEED"), "1"), 10, 64)
	require.NoError(t, err)
	t.Logf("SEED=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	s := startSoakLab(t)
	began := time.Now()

	var faults errgroup.Group
	for _, p := range s.phones {
		schedule := planOutages(random)
		faults.Go(func() error { return s.unplugPhone(p, schedule) })
	}
	crashes := planCrashes(random)
	faults.Go(func() error { return s.crashHosts(crashes) })
	s.runJobs(random)
	require.NoError(t, faults.Wait())
	s.checkJobs()
	t.Logf("%d jobs and all faults took %s", soakJobs, time.Since(began).Round(time.Second))

	s.checkAllPhonesServe()
	s.checkNobodyWasTold(crashes)
	s.checkAuditLog()
}

// fault begins when that many jobs have ended, so that it meets jobs on a machine of any speed.
type fault struct {
	afterJobs int
	length    time.Duration
	host      int  // of a crash
	hitsJob   bool // an outage waits for a job on its phone
}

// planOutages returns a short outage of a phone under a job, and one of up to a minute at any moment.
func planOutages(random *rand.Rand) []fault {
	return []fault{
		{afterJobs: 5 + random.IntN(30), length: time.Duration(1+random.IntN(15)) * time.Second, hitsJob: true},
		{afterJobs: 70 + random.IntN(110), length: time.Duration(40+random.IntN(21)) * time.Second},
	}
}

// planCrashes has one host return within the grace, and the other after it.
func planCrashes(random *rand.Rand) []fault {
	first := random.IntN(2)
	return []fault{
		{afterJobs: 10 + random.IntN(20), length: time.Duration(5+random.IntN(20)) * time.Second, host: first},
		{afterJobs: 40 + random.IntN(20), length: 145 * time.Second, host: 1 - first},
	}
}

func (s *soakLab) awaitFault(f fault, isReady func() bool) error {
	var ended int
	isDue := poll.Until(soakTimeout, 20*time.Millisecond, func() bool {
		ended = s.countEndedJobs()
		return ended == soakJobs || ended >= f.afterJobs && isReady()
	})
	if !isDue || ended == soakJobs {
		return fmt.Errorf("%d jobs have ended, and the fault %+v has not begun", ended, f)
	}
	return nil
}

func (s *soakLab) unplugPhone(p *soakPhone, schedule []fault) error {
	for _, f := range schedule {
		if err := s.awaitFault(f, func() bool { return !f.hitsJob || s.hasJobAtWork([]int{0, 1, 2}, p) }); err != nil {
			return err
		}
		s.t.Logf("after %d jobs, %s vanishes for %s", s.countEndedJobs(), p.serial, f.length)
		p.goOffline()
		<-time.After(f.length) // the length of the outage is the subject
		if err := p.goOnline(); err != nil {
			return err
		}
	}
	return nil
}

func (s *soakLab) crashHosts(schedule []fault) error {
	for _, f := range schedule {
		if err := s.awaitFault(f, func() bool { return s.hasJobAtWork([]int{f.host}, s.phones...) }); err != nil {
			return err
		}
		s.killHost(f.host)
		s.t.Logf("after %d jobs, %s is killed for %s", s.countEndedJobs(), s.hosts[f.host].Node, f.length)
		<-time.After(f.length) // the length of the outage is the subject
		if err := s.restartHost(f.host); err != nil {
			return err
		}
	}
	return nil
}

// runJobs gives a fifth of the jobs to the host without the hook.
func (s *soakLab) runJobs(random *rand.Rand) {
	var jobs errgroup.Group
	jobs.SetLimit(jobsAtOnce)
	for n := range soakJobs {
		host := random.IntN(5) / 2
		jobs.Go(func() error {
			s.awaitEnd(s.startSoakJob(fmt.Sprint("job-", n), host, "model=pixel8"))
			return nil
		})
	}
	_ = jobs.Wait() // none fails
}

// findGrant returns the phone of an ended job, and when its script began. The phone is nil if it never did.
func (s *soakLab) findGrant(j *soakJob) (*soakPhone, time.Time) {
	var serial string
	var nanos int64
	_, _ = fmt.Sscan(j.out.String(), &serial, &nanos)
	for _, p := range s.phones {
		if p.serial == serial {
			return p, time.Unix(0, nanos)
		}
	}
	return nil, time.Time{}
}

// checkJob returns the job's outcome for the summary.
func (s *soakLab) checkJob(j *soakJob) string {
	p, began := s.findGrant(j)
	switch {
	case j.err == nil && p != nil:
		seen := strings.Fields(j.out.String())[2:]
		assert.Equal(s.t, []string{p.serial, j.name, "1"}, seen, "a job sees its phone, its data, and no other phone")
		return "passed on " + s.hosts[j.host].Node
	case j.wasKilled:
		return "killed with its host"
	case p != nil && p.wasAwayBetween(began, j.endedAt):
		return "lost its phone"
	}
	s.t.Errorf("%s on %s has failed without a fault: %v\n%s%s", j.name, s.hosts[j.host].Node, j.err, &j.out, &j.log)
	return "failed without a fault"
}

func (s *soakLab) checkJobs() {
	outcomes := map[string]int{}
	var waits []time.Duration
	for _, j := range s.ended {
		outcomes[s.checkJob(j)]++
		if p, began := s.findGrant(j); p != nil {
			waits = append(waits, began.Sub(j.queuedAt).Round(100*time.Millisecond))
		}
	}
	require.NotEmpty(s.t, waits)
	slices.Sort(waits)
	s.t.Logf("jobs: %v; median wait %s, longest %s", outcomes, waits[len(waits)/2], waits[len(waits)-1])
	assert.LessOrEqual(s.t, outcomes["lost its phone"], 2*len(s.phones), "an outage costs at most one job")
}

func (s *soakLab) checkAllPhonesServe() {
	for i, p := range s.phones {
		j := s.startSoakJob("last-on-"+p.serial, i, "serial="+p.serial)
		s.awaitEnd(j)
		require.NoError(s.t, j.err, "%s", &j.log)
		s.checkJob(j)
		s.t.Logf("%s serves, and was reset %d times", p.serial, p.countResets())
	}
	s.awaitStates("free free free")
}

// checkNobodyWasTold blocks a scope that has no hook. Messages are in order, so any other would arrive first.
func (s *soakLab) checkNobodyWasTold(crashes []fault) {
	const marker = "acme/environment:marker"
	require.Error(s.t, s.JobCommand(s.hosts[0], "run", "--scope", marker, "--", "sh", "-c", "kill -KILL $$").Run())
	for {
		select {
		case message := <-s.messages:
			if strings.Contains(message, marker) {
				return
			}
			if s.isOverdueOnDeadHost(message, crashes) {
				s.t.Logf("a lease of a dead host was overdue: %s", message)
				continue
			}
			s.t.Errorf("an operator was told: %s", message)
		case <-time.After(waitTimeout):
			require.FailNow(s.t, "the webhook does not work")
		}
	}
}

// isOverdueOnDeadHost reports whether a message only says that a host which was down for over a minute still
// held a lease. Such a lease stays for the grace of its session, and asks for no action.
func (s *soakLab) isOverdueOnDeadHost(message string, crashes []fault) bool {
	var event struct {
		Type   string
		Holder struct{ Node string }
	}
	require.NoError(s.t, json.Unmarshal([]byte(message), &event))
	isLongOutage := func(f fault) bool { return s.hosts[f.host].Node == event.Holder.Node && f.length > time.Minute }
	return event.Type == "overdue" && slices.ContainsFunc(crashes, isLongOutage)
}

func (s *soakLab) checkAuditLog() {
	entries := s.MustRun("audit", "acme/device:*", "--limit", "0")
	for _, action := range []string{"reset-due", "reset-failed", "reset-awaited", "scope-cleaned"} {
		n := strings.Count(entries, " "+action+" ")
		s.t.Logf("%s: %d", action, n)
		assert.Positive(s.t, n, "the faults have led to %s", action)
	}
	assert.NotContains(s.t, s.MustRun("audit", "--people"), "acme/device:", "no operator has acted")
}
