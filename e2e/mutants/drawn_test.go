package mutants_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// seedRange is a part of the seeds of e2e/sim. Its run ends at the first violation.
type seedRange struct {
	test  string
	from  int
	count int // zero: as many as `go test` plays
}

// searchBound is how many seeds may fail to find a guard.
const searchBound = 1000

// defaultSeeds are the seeds with one site that every run of the tests plays.
func defaultSeeds() seedRange { return seedRange{"TestSeeds", 1, 0} }

// seedsFrom begins with the seed that found the guard last. That only saves time: when a change of the
// product or of package draw has moved it, a later seed finds the guard, and the test prints that one.
func seedsFrom(seed int) seedRange { return seedRange{"TestSeeds", seed, searchBound} }

// siteSeedsFrom is seedsFrom for the histories of two sites.
func siteSeedsFrom(seed int) seedRange { return seedRange{"TestSiteSeeds", seed, searchBound} }

// tests plays on one core, so that no seed after the first violation begins.
func (s seedRange) tests() string {
	tests := fmt.Sprintf("%s -run=^%s$ -test.cpu=1 -shrink=false -from=%d", simulator, s.test, s.from)
	if s.count > 0 {
		tests += fmt.Sprintf(" -seeds=%d -site-seeds=%[1]d", s.count)
	}
	return tests
}

type drawnGuard struct {
	guard string
	seeds seedRange
}

// drawnGuards names the guards whose absence a drawn history must show.
func drawnGuards() []drawnGuard {
	return []drawnGuard{
		{"FC-38: a request with an ordinal is no use", defaultSeeds()},
		{"FC-38: a lost grant keeps its ordinal", defaultSeeds()},
		{"I6: an unseen scope waits for the nodes", defaultSeeds()},
		{"I6: a restore needs an operator", defaultSeeds()},
		{"FC-38: a lowered ordinal does not come back", defaultSeeds()},
		{"FC-38: a lowering moves with its domain", siteSeedsFrom(147)},
		{"a request has a cover before it is sent", defaultSeeds()},
		{"the cover of a request is synced", defaultSeeds()},
		{"what forbids survives a data loss", defaultSeeds()},
		{"a revocation survives a data loss", defaultSeeds()},
		{"I6: a takeover keeps a block", siteSeedsFrom(350)},
		{"only proven nesting shares a lease (FC-33)", seedsFrom(7)},
		{"a job enters only its own leases", seedsFrom(16)},
		{"a job releases only its own leases", seedsFrom(16)},
		{"a command resumes only with the leases inside and around it", seedsFrom(340)},
		{"a key stays in progress for the grace", seedsFrom(151)},
		{"a shared lease has the ordinal of its request (FC-38)", seedsFrom(3)},
		{"an operation under way passes a quota", seedsFrom(137)},
		{"a job that runs at a give-back keeps nothing", seedsFrom(77)},
		{"I5: a receipt needs a search that finds no process", seedsFrom(1)},
		{"I5: survivors are reported", seedsFrom(1)},
		{"a check runs only if its job could", seedsFrom(25)},
		{"I6: no check runs while a node is silent", seedsFrom(109)},
		{"I7: the silence of a check settles no key", seedsFrom(2)},
		{"FC-38: a success that a check finds records its ordinal", seedsFrom(71)},
		{"S14: a site notices what another one has heard of it", siteSeedsFrom(12)},
		{"S16: a handover before the join carries state", siteSeedsFrom(20)},
		{"S16: an owner that has missed another one yields first", siteSeedsFrom(79)},
		{"S16: a join drops nothing", siteSeedsFrom(26)},
		{"S16: a takeover imports the copy", siteSeedsFrom(53)},
		{"S16: a freeze that the other site never knew stays", siteSeedsFrom(11)},
		{"S7: a handover grants what a holder asks for", siteSeedsFrom(15)},
	}
}

// savedHistories are shrunk histories that once found these guards. They do not depend on package draw.
func savedHistories() []struct{ guard, tests string } {
	return []struct{ guard, tests string }{
		{"S14: a site notices what another one has heard of it", storyBreaks("sites-snapshot-that-the-other-site-notices", "I9")},
		{"only proven nesting shares a lease (FC-33)", storyBreaks("jobs-of-one-pipeline-take-turns", "I1")},
		{"a shared lease has the ordinal of its request (FC-38)", storyBreaks("nested-job-with-another-ordinal", "acknowledged")},
		{"S16: a handover before the join carries state", storyBreaks("sites-handover-before-the-join", "acknowledged")},
		{"S16: an owner that has missed another one yields first", storyBreaks("sites-owner-misses-a-take-over", "acknowledged")},
		{"S16: a join drops nothing", storyBreaks("sites-join-with-a-drain", "acknowledged")},
		{"S16: a takeover imports the copy", storyBreaks("sites-take-over-keeps-a-freeze", "acknowledged")},
		{"S16: a freeze that the other site never knew stays", storyBreaks("sites-drain-from-before-the-join", "acknowledged")},
		{"S7: a handover grants what a holder asks for", storyBreaks("sites-handover-and-a-nested-job", "deadlock")},
		{"an operation under way passes a quota", storyBreaks("keep-continues-past-a-full-quota", "deadlock")},
		{"a job that runs at a give-back keeps nothing", storyBreaks("give-back-while-its-job-runs", "acknowledged")},
	}
}

func TestSavedHistories_FindTheMainGuards(t *testing.T) {
	var list []mutant
	for _, saved := range savedHistories() {
		m := findMutant(t, saved.guard)
		m.tests = saved.tests
		list = append(list, m)
	}
	build(t, list).killAll(t, list)
}

var brokenSeed = regexp.MustCompile(`seed (\d+) breaks`)

func TestDrawnHistories_FindTheMainGuards(t *testing.T) {
	p := build(t, []mutant{{tests: simulator}})
	for _, d := range drawnGuards() {
		t.Run(d.guard, func(t *testing.T) {
			m := findMutant(t, d.guard)
			m.tests = d.seeds.tests()
			found := brokenSeed.FindStringSubmatch(p.kill(t, m))
			require.NotNil(t, found)
			seed, err := strconv.Atoi(found[1])
			require.NoError(t, err)

			out, err := p.run(t, mutant{tests: seedRange{d.seeds.test, seed, 1}.tests()})
			require.NoError(t, err, "with the guard, seed %d must pass:\n%s", seed, out)
		})
	}
}

func findMutant(t *testing.T, guard string) mutant {
	list := everyMutant()
	i := slices.IndexFunc(list, func(m mutant) bool { return m.guard == guard })
	require.GreaterOrEqual(t, i, 0, "no mutant is named %q", guard)
	return list[i]
}
