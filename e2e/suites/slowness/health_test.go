package slowness_test

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/freeze"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

const (
	nameWithin = 30 * time.Second
	pageWithin = 2 * time.Minute
	// clearWithin covers a minute without a failure, a run of the doctor, a scrape and an evaluation of the rules.
	clearWithin = 2 * time.Minute
	// faultShownFor is how long an unclean restart of a sidecar, or a conflict of two, is a finding.
	faultShownFor = 5 * time.Minute
	// aftermath is how long the views are read at least after a repair. The nodes report what they saw only then.
	aftermath = 15 * time.Second
)

func TestHealth_NamesTheBrokenPart(t *testing.T) {
	needPrometheus(t)
	var cases []isolatedCase
	for _, i := range slices.Concat(nodeIncidents, incidents) {
		if !isLongForm() {
			i.length = min(i.length, shortLength)
		}
		if isLongForm() || i.isInShortForm {
			cases = append(cases, isolatedCase{name: i.name, run: i.play})
		}
	}
	header := "jobs failed\tnew job"
	for _, c := range columns {
		header += "\t" + string(c)
	}
	runIsolated(t, header+"\tclear after\tlongest freeze", cases)
}

// scene is one run of an incident.
type scene struct {
	*fleet
	incident incident
	jobs     *jobs
	watchers []*watcher
	// began is the time from which the limits count. An incident that does no harm at first moves it.
	began time.Time
	// waitingJob has --wait, and impatientJob has not. Both start when the part is broken.
	waitingJob   *cluster.Process
	impatientJob *cluster.Process
	// wasGranted is true if waitingJob has succeeded before the repair.
	wasGranted bool
	// freeze is the longest pause of the test itself.
	freeze time.Duration
	// failures has a few words for each failed check of a cell.
	failures map[column][]string
}

// play goes on after a failed check, so that the table has the whole row.
func (i incident) play(t *testing.T, bin string) string {
	if i.buildPrograms != nil {
		bin = i.buildPrograms(t, bin)
	}
	freezes := freeze.StartWatcher(t.Context())
	s := &scene{
		fleet:    startFleet(t, bin, i.via, i.disk),
		incident: i,
		failures: map[column][]string{},
	}
	s.jobs = startJobs(s.team)
	s.awaitScrapes()
	s.watchers = s.watchViews()
	for w, err := range awaitClearViews(s.watchers, startTimeout) {
		require.NoError(t, err, "%s at %s, before the incident", w.column, w.source)
	}
	for _, w := range s.watchers {
		w.forgetSightings()
	}

	s.began = time.Now()
	repair := i.begin(s)
	t.Logf("the incident began at %s", s.began.Format(time.TimeOnly))
	s.startNewJobs()
	waitUntil(t, s.began.Add(i.length))
	s.wasGranted = hasSucceeded(s.waitingJob)
	repair()
	clearAfter := s.checkFindingsClear()
	s.freeze = freezes.MeasureLongest()

	s.checkHarm()
	s.checkJobLogs()
	s.checkNamedInTime()
	s.checkCondition()
	s.checkPage()
	s.checkCauseStays()
	s.checkNoWrongBlame()
	return s.formatRow(clearAfter)
}

// startNewJobs uses a runner that works.
func (s *scene) startNewJobs() {
	r := s.runner
	if s.isBroken(runnerPart) {
		r = s.bystander
	}
	s.waitingJob = s.startRun(r, "waiting", "--wait", "30m", "--", "true")
	s.impatientJob = s.startRun(r, "impatient", "--", "true")
}

func (s *scene) isBroken(p part) bool { return slices.Contains(s.incident.broken, p) }

func (s *scene) listFailedJobs() (names []string) {
	for name, job := range s.jobs.running {
		if hasFailed(job) {
			names = append(names, name)
		}
	}
	return names
}

// failCell puts the summary into the table.
func (s *scene) failCell(c column, summary, detail string) {
	s.t.Errorf("cell %s / %s: %s: %s", s.incident.name, c, summary, detail)
	if !slices.Contains(s.failures[c], summary) {
		s.failures[c] = append(s.failures[c], summary)
	}
}

// checkFindingsClear returns how long it has waited since the repair, for the table.
func (s *scene) checkFindingsClear() string {
	repaired := time.Now()
	waitUntil(s.t, repaired.Add(aftermath))
	waitUntil(s.t, s.began.Add(nameWithin))
	limit := clearWithin
	if s.incident.restartCause != "" || s.incident.fadesSlowly {
		if !isLongForm() {
			return "not awaited"
		}
		limit += faultShownFor
	}
	for w, err := range awaitClearViews(s.watchers, limit-time.Since(repaired)) {
		s.failCell(w.column, "does not clear", fmt.Sprintf("at %s: %v", w.source, err))
	}
	return fmt.Sprintf("%.0f s", time.Since(repaired).Seconds())
}

// checkHarm proves that the incident has done what its row says.
func (s *scene) checkHarm() {
	switch s.incident.harm {
	case noHarm, sparesRunningJobs:
		lost := s.jobs.finish()
		if len(lost) > 0 {
			s.failCell(jobColumn, "jobs are lost", fmt.Sprint(lost))
		}
		if !s.wasGranted {
			s.failCell(jobColumn, "no job starts", s.waitingJob.Tail())
		}
	case failsJobs:
		assert.NotEmpty(s.t, s.listFailedJobs(), "no job has failed, so the row proves nothing")
		assert.True(s.t, s.wasGranted, "no job starts on the other runner: %s", s.waitingJob.Tail())
	case stopsGrants, stopsAuthority:
		assert.True(s.t, hasFailed(s.impatientJob) || !s.wasGranted, "each job has started, so the row proves nothing")
	}
	awaitEnd(s.waitingJob)
	assert.True(s.t, hasSucceeded(s.waitingJob), "the waiting job, after the repair: %s", s.waitingJob.Tail())
}

var storeLine = regexp.MustCompile(`(?m)^.*\b(store|database)\b.*$`)

func countLinesAboutStore(job *cluster.Process) int {
	return len(storeLine.FindAllString(poll.ReadText(job.Log), -1))
}

func (s *scene) checkJobLogs() {
	all := slices.AppendSeq([]*cluster.Process{s.waitingJob, s.impatientJob}, maps.Values(s.jobs.running))
	for _, job := range all {
		s.t.Logf("the log of the job %s:\n%s", job.Name, job.Tail())
		if !s.isBroken(storePart) && countLinesAboutStore(job) > 0 {
			s.failCell(jobColumn, "blames store", job.Tail())
		}
	}
	if s.incident.harm != stopsGrants {
		return
	}
	causes := countLinesAboutStore(s.waitingJob)
	if causes != 1 {
		s.failCell(jobColumn, fmt.Sprintf("cause %d times", causes), s.waitingJob.Tail())
	}
	if hasFailed(s.impatientJob) && countLinesAboutStore(s.impatientJob) == 0 {
		s.failCell(jobColumn, "fails without cause", s.impatientJob.Tail())
	}
}

// isInTime does not count the longest freeze of the machine, if there was one.
func (s *scene) isInTime(seen sighting, limit time.Duration) bool {
	if s.freeze >= minFreeze {
		limit += s.freeze
	}
	return seen.at.Sub(s.began) <= limit
}

// listNamings returns the sightings of a broken part in some columns, the oldest first.
func (s *scene) listNamings(in ...column) (namings []sighting) {
	for _, w := range s.watchers {
		if slices.Contains(in, w.column) {
			namings = append(namings, w.listSightings()...)
		}
	}
	slices.SortFunc(namings, func(a, b sighting) int { return a.at.Compare(b.at) })
	return slices.DeleteFunc(namings, func(seen sighting) bool { return !s.isBroken(seen.part) })
}

func (s *scene) checkNamedInTime() {
	if s.incident.harm == noHarm {
		return
	}
	if s.incident.harm == stopsAuthority {
		// The alert waits for as long as a failover takes, so it may stay pending in a short outage.
		if !slices.Contains(s.listPastCriticalAlerts("pending"), authorityDownAlert) {
			s.failCell(alertsColumn, "not named", authorityDownAlert+" was never pending")
		}
		return
	}
	namings := s.listNamings(doctorColumn, healthColumn)
	for _, r := range s.replicas {
		isNamed := slices.ContainsFunc(namings, func(seen sighting) bool { return seen.source == r.name && s.isInTime(seen, nameWithin) })
		if !isNamed {
			s.failCell(doctorColumn, "not named at "+r.name, fmt.Sprintf("nor by the node's health, within %s", nameWithin))
		}
	}
}

func (s *scene) checkCondition() {
	want := string(s.incident.condition)
	isWanted := func(seen sighting) bool { return seen.label == want && s.isInTime(seen, nameWithin) }
	if want != "" && !slices.ContainsFunc(s.listNamings(healthColumn), isWanted) {
		s.failCell(healthColumn, "not "+want, fmt.Sprint("within ", nameWithin))
	}
}

// checkPage expects a critical alert if the store or all replicas have failed for pageWithin.
func (s *scene) checkPage() {
	stopsAllJobs := s.incident.harm == stopsGrants || s.incident.harm == stopsAuthority
	if !stopsAllJobs || s.incident.length < pageWithin {
		return
	}
	hasPaged := slices.ContainsFunc(s.listNamings(alertsColumn), func(seen sighting) bool { return seen.isPage && s.isInTime(seen, pageWithin) })
	if !hasPaged {
		s.failCell(alertsColumn, "no page", fmt.Sprintf("no critical alert names %s within %s", s.incident.broken, pageWithin))
	}
}

func (s *scene) checkCauseStays() {
	if s.incident.restartCause == "" {
		return
	}
	want := finding{part: runnerPart, label: s.incident.restartCause, isHistory: true}
	for _, w := range s.watchers {
		shown := w.getLatestReading().findings
		if w.column == healthColumn && !slices.Contains(shown, want) {
			s.failCell(healthColumn, "no "+want.label+" afterwards", fmt.Sprintf("%s shows %v", w.source, shown))
		}
	}
}

func (s *scene) checkNoWrongBlame() {
	for _, w := range s.watchers {
		for _, seen := range w.listSightings() {
			detail := fmt.Sprintf("at %s: %s %s", w.source, s.formatSighting(seen), seen.evidence)
			isTrueFreeze := s.freeze >= minFreeze && seen.label == string(nodehealth.StoodStill)
			if s.isBroken(seen.part) || isTrueFreeze {
				s.t.Logf("%s names %s %s", w.column, seen.part, detail)
				continue
			}
			s.failCell(w.column, "blames "+string(seen.part), detail)
		}
	}
}

func (s *scene) formatSighting(seen sighting) string {
	return fmt.Sprintf("%s, %.0f s", seen.label, seen.at.Sub(s.began).Seconds())
}

func (s *scene) formatRow(clearAfter string) string {
	newJob := "waits"
	if s.wasGranted {
		newJob = "runs"
	}
	line := fmt.Sprintf("%d\t%s", len(s.listFailedJobs()), newJob)
	for _, c := range columns {
		line += "\t" + s.formatCell(c)
	}
	return line + fmt.Sprintf("\t%s\t%.1f s", clearAfter, s.freeze.Seconds())
}

func (s *scene) formatCell(c column) string {
	namings := s.listNamings(c)
	switch {
	case len(s.failures[c]) > 0:
		return verdictFailed + ": " + strings.Join(s.failures[c], ", ")
	case c == jobColumn:
		return verdictOK
	case len(namings) == 0:
		return "-"
	}
	return s.formatSighting(namings[0])
}
