package sites_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/mutants"
)

const (
	nodesOfASite = 3
	longRun      = 5 * time.Minute // in such a run each kind of fault has to take effect

	// The least work of a long run, for each minute. A run on an overloaded machine does twice as much.
	grantsAMinute, writesAMinute = 6, 80
)

// The domains that move in a run, and the scopes that its jobs want.
var (
	moving = []string{acme, europe}
	wanted = []string{prod, staging, paris}
)

// run is a world under load and faults.
type run struct {
	*world
	seed    uint64
	backups map[*site][]backup

	// hush is held while a site is down for a take-over. An old letter of it would count as a sign of life.
	hush sync.Mutex

	// The jobs of this site do not finish. They write until they are stopped, or it is nil again.
	clinging atomic.Pointer[site]

	mu     sync.Mutex
	faults map[string]int // that took effect
	codes  map[int]int    // of the jobs
}

// TestSitesUnderAllFaults is one run: SEED decides the schedule and which site is on Postgres, FOR how
// long faults come.
//
// Episodes follow each other: handovers, killed and restored sites, take-overs. After each one the sites
// talk until they agree, as the order of epochs assumes. Faults of the link, the clock and the letters
// come at any time beside them.
func TestSitesUnderAllFaults(t *testing.T) {
	if os.Getenv("FOR") == "" {
		t.Skip("`make chaos-sites SEED=1 FOR=60s` runs it")
	}
	seed, err := strconv.ParseUint(os.Getenv("SEED"), 10, 64)
	require.NoError(t, err, "SEED")
	length, err := time.ParseDuration(os.Getenv("FOR"))
	require.NoError(t, err, "FOR")
	r := newRun(t, seed)

	stopJobs := r.startTasks(r.jobTasks()...)
	r.allAreGranted()
	began := time.Now()
	stopFaults := r.startTasks(r.spoilLink, r.spoilClock, r.spoilMessages)
	r.runEpisodes(began.Add(length), length >= longRun)
	stopFaults()
	took := time.Since(began)

	for range 2 { // there and back
		for p, row := range r.waitForAgreement(moving...) {
			if slices.Contains(moving, p) {
				r.siteNamed(row.Site).handsOver(p)
			}
		}
		r.allAreGranted()
	}
	stopJobs()
	r.report(took, length >= longRun)
}

// newRun gives each site a domain. The holders of west outlive the time that it must be down before a
// take-over, so that the pause after it matters.
func newRun(t *testing.T, seed uint64) *run {
	w := newWorld(t, layout{
		swapped:   seed%2 == 0,
		ownServer: true,
		bin:       withoutGuard(t),
		east:      newSession(6*time.Second, 4*time.Second),
		west:      newSession(16*time.Second, 14*time.Second),
	})
	r := &run{world: w, seed: seed, backups: map[*site][]backup{}, faults: map[string]int{}, codes: map[int]int{}}
	w.east.namesStandby(acme)
	w.east.handsOver(europe)
	for _, s := range r.sites() {
		for len(s.nodes) < nodesOfASite {
			s.addNode()
		}
		r.backups[s] = []backup{s.backUp()}
	}
	return r
}

// withoutGuard builds the programs without the rule that WITHOUT names, if it names one. The run is
// then expected to fail.
func withoutGuard(t *testing.T) (bin string) {
	name := os.Getenv("WITHOUT")
	if name == "" {
		return ""
	}
	require.Equal(t, "ask-first", name, "WITHOUT")
	guard := mutants.Guard{Name: name, File: "shared/rules/domain/row.go", Old: "r.Site == site && !r.Unconfirmed && !r.Blind", New: "r.Site == site"}
	root, err := filepath.Abs("../../..")
	require.NoError(t, err)
	overlay, err := guard.Overlay(root, t.TempDir())
	require.NoError(t, err)
	bin = t.TempDir()
	require.NoError(t, cluster.Build(bin, "-overlay", overlay))
	t.Log("S3 is removed, so a site that comes back does not wait for an answer: this run is expected to fail")
	return bin
}

func (r *run) sites() []*site { return []*site{r.east, r.west} }

func (r *run) siteNamed(name string) *site {
	if name == r.east.name {
		return r.east
	}
	return r.west
}

// backgroundTask is something that goes on until ctx is done. It may not end the test.
type backgroundTask func(ctx context.Context, dice *rand.Rand)

// startTasks starts background tasks, each with its own random source.
func (r *run) startTasks(lanes ...backgroundTask) (stop func()) {
	ctx, cancel := context.WithCancel(r.Context())
	var all sync.WaitGroup
	for i, l := range lanes {
		all.Go(func() { l(ctx, rand.New(rand.NewPCG(r.seed, uint64(len(lanes)<<8+i)))) })
	}
	r.Cleanup(all.Wait)
	return func() {
		cancel()
		all.Wait()
	}
}

func randomDuration(dice *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(dice.Int64N(int64(most-least)))
}

func pickRandom[T any](dice *rand.Rand, of []T) T { return of[dice.IntN(len(of))] }

// jobTasks returns a task for each node. It runs one job after the other, whoever owns the scope.
func (r *run) jobTasks() (lanes []backgroundTask) {
	for _, s := range r.sites() {
		for _, node := range s.nodes {
			lanes = append(lanes, func(ctx context.Context, dice *rand.Rand) {
				for rest := time.Duration(0); sleep(ctx, rest); {
					rest = r.runJob(ctx, dice, s, node)
				}
			})
		}
	}
	return lanes
}

// runJob returns how long its node rests after it.
func (r *run) runJob(ctx context.Context, dice *rand.Rand, s *site, node *cluster.Sidecar) (rest time.Duration) {
	scope, works := pickRandom(dice, wanted), randomDuration(dice, time.Second, 5*time.Second)
	if err := node.Wake(r.Context()); err != nil && ctx.Err() == nil {
		r.Errorf("start %s again: %v", node.Node, err)
	}
	j, err := r.tryStartJob(node, scope, plain, 5*time.Second)
	if err != nil {
		if ctx.Err() == nil {
			r.Errorf("start a job: %v", err)
		}
		return time.Second
	}
	rest = 4 * time.Second
	if j.waitForGrant() {
		s.holders.Add(1)
		for j.keepsRunningFor(ctx, works) && r.clinging.Load() == s {
			works = time.Second
		}
		s.holders.Add(-1)
		rest = 0
	}
	j.in.Close()
	<-j.gone
	r.mu.Lock()
	defer r.mu.Unlock()
	r.codes[j.code]++
	return rest
}

// startLastingHolders gives a site holders that go on through what happens to it next, if it has a scope for them.
func (r *run) startLastingHolders(s *site) (release func()) {
	r.clinging.Store(s)
	for began := time.Now(); s.holders.Load() == 0 && time.Since(began) < 6*time.Second; {
		sleep(r.Context(), 100*time.Millisecond)
	}
	return func() { r.clinging.Store(nil) }
}

// allAreGranted waits until each scope was granted once more.
func (r *run) allAreGranted() {
	r.Helper()
	from := r.now()
	r.retryUntilSuccess(func() error {
		missing := slices.Clone(wanted)
		for _, g := range r.history.Grants() {
			missing = slices.DeleteFunc(missing, func(scope string) bool { return g.Scope == scope && g.Returned > from })
		}
		if len(missing) > 0 {
			return fmt.Errorf("nobody is granted %v", missing)
		}
		return nil
	})
}

// countFault notes a fault that has taken effect.
func (r *run) countFault(kind string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults[kind]++
}

func (r *run) report(took time.Duration, long bool) {
	r.checkHistory()
	grants, writes := r.history.Grants(), r.history.Writes()
	bySite := map[string]int{}
	for _, g := range grants {
		name, _, _ := strings.Cut(g.Node, "-")
		bySite[name]++
	}
	var faults, missing, codes []string
	for _, kind := range faultKinds() {
		faults = append(faults, fmt.Sprint(kind, " ", r.faults[kind]))
		if r.faults[kind] == 0 {
			missing = append(missing, kind)
		}
	}
	for _, code := range slices.Sorted(maps.Keys(r.codes)) {
		codes = append(codes, fmt.Sprintf("%d with %d", r.codes[code], code))
	}
	r.Logf("seed %d, %s on Postgres, faults for %s: no two owners, no epoch that fell, every domain moved there and back",
		r.seed, r.onPostgres().name, took.Round(time.Second))
	r.Logf("grants %d (east %d, west %d), writes %d; jobs ended: %s", len(grants), bySite["east"], bySite["west"], len(writes), strings.Join(codes, ", "))
	r.Logf("faults that took effect: %s", strings.Join(faults, ", "))
	require.NotEmpty(r, writes)
	if long {
		require.Empty(r, missing, "kinds of faults that never took effect")
		require.GreaterOrEqual(r, len(grants), int(grantsAMinute*took.Minutes()), "grants")
		require.GreaterOrEqual(r, len(writes), int(writesAMinute*took.Minutes()), "writes")
	}
}
