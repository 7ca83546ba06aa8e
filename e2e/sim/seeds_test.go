package sim_test

import (
	"flag"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/sim"
	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/draw"
	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// So many seeds are enough for every fault and action to occur.
const (
	defaultSeeds     = 200
	defaultSiteSeeds = 60
)

var (
	from      = flag.Uint64("from", 1, "first seed")
	seeds     = flag.Uint64("seeds", defaultSeeds, "number of seeds")
	siteSeeds = flag.Uint64("site-seeds", defaultSiteSeeds, "number of seeds with two sites")
	lasting   = flag.Duration("for", 0, "play seeds for this long instead")
	failures  = flag.Int("failures", 1, "stop after this many seeds that break a promise")
	shrink    = flag.Bool("shrink", true, "print the short story of such a seed")
)

// TestAFewSeeds is the part of TestSeeds and TestSiteSeeds that a short run has the time for.
func TestAFewSeeds(t *testing.T) {
	anySize := func(uint64, sim.History) {}
	judgeSeeds(t, draw.Story, 16, &sim.Tally{}, anySize)
	judgeSeeds(t, draw.Sites, 4, &sim.Tally{}, anySize)
}

func TestSeeds(t *testing.T) {
	exectest.SkipIfShort(t)
	unlisted := append(story.InventoryChanges(), story.ResetSkipped, story.SkippedResetRan)
	guests := append(story.Names(story.GuestFaults()), story.AlarmRaised)
	tally := sim.Tally{Rows: slices.Concat(story.Names(story.Faults()), guests, story.Failovers(), story.Actions(), unlisted)}
	judgeSeeds(t, draw.Story, *seeds, &tally, func(seed uint64, h sim.History) {
		require.GreaterOrEqual(t, h.Length, draw.Length, "length of seed %d", seed)
		require.GreaterOrEqual(t, h.Nodes, draw.Nodes, "nodes of seed %d", seed)
		require.GreaterOrEqual(t, h.Grants, draw.Grants, "grants of seed %d", seed)
		require.GreaterOrEqual(t, h.Calls, draw.Calls, "calls of seed %d", seed)
	})
	if tally.Histories >= defaultSeeds {
		require.Empty(t, tally.Missing(), "faults and actions that never occurred")
	}
}

func TestSiteSeeds(t *testing.T) {
	exectest.SkipIfShort(t)
	tally := sim.Tally{Rows: siteRows()}
	judgeSeeds(t, draw.Sites, *siteSeeds, &tally, func(seed uint64, h sim.History) {
		require.GreaterOrEqual(t, h.Length, draw.SiteLength, "length of seed %d", seed)
		require.Positive(t, h.Faults[sim.CameBack], "domains of seed %d that went there and back", seed)
	})
	if tally.Histories >= defaultSiteSeeds {
		require.Empty(t, tally.Missing(), "faults and actions that never occurred")
	}
}

// siteRows has no reclaims, because a site makes none.
func siteRows() []string {
	authorityFaults := []story.Verb{story.Restore{}, story.StepStoreClock{}, story.CrashReplica{}, story.FreezeReplica{}, story.SlowStore{}, story.FailStore{}}
	faults := slices.Concat(story.SiteFaults(), authorityFaults, draw.NodeFaults(), story.FailoverFaults())
	results := []string{
		site.OwnTakeOver, site.CopiedTakeOver, site.RefusedJoin, site.ForgetfulRestore, site.MachineRestore, sim.Followed, sim.CameBack,
		story.FailoverRecovered, story.FailoverLostData, story.RecoveryEnded, story.SomeOlderReplicas, story.OnlyOlderReplicas,
	}
	return slices.Concat(story.Names(faults), results, story.Actions())
}

func TestTheSameSeedGivesTheSameHistory(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	requireSameHistories(t, draw.Story, 1+*seeds/20)
}

func TestTheSameSeedGivesTheSameHistoryOfSites(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	requireSameHistories(t, draw.Sites, 1+*siteSeeds/30)
}

// requireSameHistories plays seeds side by side, and each of them once more from its text.
func requireSameHistories(t *testing.T, drawStory func(uint64) story.Story, count uint64) {
	const window = 3 // also on one core
	next := *from
	for seed, h := range playSeeds(drawStory, firstSeeds(count), agenda.Messages, window) {
		require.Equal(t, next, seed)
		require.Equal(t, sim.Play(parseStory(t, drawStory(seed).String()), agenda.Messages), h, "seed %d", seed)
		next++
	}
	require.Equal(t, *from+count, next)
}

// judgeSeeds plays seeds on all cores, reports those that break a promise, and prints the tally.
// checkSize gets every other history.
func judgeSeeds(t *testing.T, drawStory func(uint64) story.Story, count uint64, tally *sim.Tally, checkSize func(uint64, sim.History)) {
	began := time.Now()
	isWanted := firstSeeds(count)
	if *lasting > 0 {
		isWanted = func(uint64) bool { return time.Since(began) < *lasting }
	}
	window := 1 + 4*(runtime.GOMAXPROCS(0)-1) // a slow history leaves no core idle
	broken := 0
	for seed, h := range playSeeds(drawStory, isWanted, agenda.Nothing, window) {
		tally.Add(h)
		if !h.Verdict.Broken() {
			checkSize(seed, h)
			continue
		}
		t.Errorf("seed %d breaks %s", seed, h.Verdict)
		if *shrink {
			fmt.Println(sim.Explain(drawStory(seed)))
		}
		broken++
		if broken >= *failures {
			break
		}
	}
	last := *from + uint64(tally.Histories) - 1
	t.Logf("seeds %d to %d in %s, %d with a violation\n%s", *from, last, time.Since(began).Round(time.Second), broken, tally)
}

func firstSeeds(count uint64) (isWanted func(seed uint64) bool) {
	return func(seed uint64) bool { return seed < *from+count }
}

// playSeeds plays from the first seed on, up to window histories at a time. It yields them in the order
// of their seeds, so no result depends on the number of cores.
func playSeeds(drawStory func(uint64) story.Story, isWanted func(uint64) bool, detail agenda.Detail, window int) iter.Seq2[uint64, sim.History] {
	return func(yield func(uint64, sim.History) bool) {
		var players sync.WaitGroup
		defer players.Wait()
		var pending []chan sim.History
		next := *from
		for seed := *from; ; seed++ {
			for len(pending) < window && isWanted(next) {
				s, result := drawStory(next), make(chan sim.History, 1)
				players.Go(func() { result <- sim.Play(s, detail) })
				pending = append(pending, result)
				next++
			}
			if len(pending) == 0 || !yield(seed, <-pending[0]) {
				return
			}
			pending = pending[1:]
		}
	}
}
