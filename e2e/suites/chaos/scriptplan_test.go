package chaos_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	faultsAtOnce = 2
	// aftermath is how long jobs may still feel a fault, once the runners are connected again.
	aftermath = 3 * time.Second
)

// plannedFault is one entry of the plan for a team. Its victim depends on which jobs run then.
type plannedFault struct {
	kind     faultKind
	delay    time.Duration // after the fault before it
	duration time.Duration
	// awaitsRemoteWork makes it wait for a job whose remote work has begun. Few would meet one by chance.
	awaitsRemoteWork bool
	seed             uint64 // of its other choices
}

// faultPlan deals the kinds like cards, so that none stays away for long. The seed alone decides it.
type faultPlan struct {
	kinds []faultKind
	delay span

	mu   sync.Mutex
	rng  *rand.Rand
	deck []faultKind
}

// newFaultPlan takes only as selectKinds does.
func newFaultPlan(kinds []faultKind, seed uint64, only string) *faultPlan {
	isLeftOut := func(k faultKind) bool { return len(selectKinds([]string{k.name}, only)) == 0 }
	return &faultPlan{
		kinds: slices.DeleteFunc(slices.Clone(kinds), isLeftOut),
		delay: span{2 * time.Second, 9 * time.Second},
		rng:   rand.New(rand.NewPCG(seed, 1)),
	}
}

func (p *faultPlan) next() plannedFault {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.deck) == 0 {
		p.shuffleDeck()
	}
	kind := p.deck[0]
	p.deck = p.deck[1:]
	return plannedFault{
		kind:             kind,
		delay:            p.drawDuration(p.delay),
		duration:         p.drawDuration(kind.lasts),
		awaitsRemoteWork: kind.reach == oneJob && p.rng.IntN(2) == 0,
		seed:             p.rng.Uint64(),
	}
}

func (p *faultPlan) shuffleDeck() {
	for _, kind := range p.kinds {
		p.deck = append(p.deck, slices.Repeat([]faultKind{kind}, kind.weight)...)
	}
	p.rng.Shuffle(len(p.deck), func(i, j int) { p.deck[i], p.deck[j] = p.deck[j], p.deck[i] })
}

func (p *faultPlan) drawDuration(s span) time.Duration {
	return s.least + time.Duration(p.rng.Int64N(int64(s.most-s.least)+1))
}

// injector gives each runner, and the authority, one fault at a time.
type injector struct {
	team *team
	load *scriptLoad

	mu   sync.Mutex
	busy map[string]bool // by machine
	done []faultResult
}

// injectFaults returns when the last fault is over. After the end of ctx only the first fault of a lane may still
// begin, until the end of firstFaults, so that a short run has its faults on a slow machine too.
func (tm *team) injectFaults(ctx, firstFaults context.Context, plan *faultPlan, load *scriptLoad) []faultResult {
	i := &injector{team: tm, load: load, busy: map[string]bool{}}
	var lanes sync.WaitGroup
	for range faultsAtOnce {
		lanes.Go(func() {
			i.injectWhenDue(firstFaults, plan.next())
			for ctx.Err() == nil {
				i.injectWhenDue(ctx, plan.next())
			}
		})
	}
	lanes.Wait()
	return i.done
}

func (i *injector) injectWhenDue(ctx context.Context, f plannedFault) {
	in := &injection{plannedFault: f, team: i.team, rng: rand.New(rand.NewPCG(f.seed, 0))}
	sleep(ctx, f.delay)
	for ctx.Err() == nil {
		if i.claimVictim(in) {
			i.inject(in)
			return
		}
		sleep(ctx, 2*pollInterval)
	}
}

// claimVictim chooses a job whose script runs, and marks the machine of the fault as busy.
func (i *injector) claimVictim(in *injection) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	jobs := i.load.listRunning()
	in.rng.Shuffle(len(jobs), func(a, b int) { jobs[a], jobs[b] = jobs[b], jobs[a] })
	for _, j := range jobs {
		start, hasStarted := j.readStart()
		if !hasStarted || i.busy[in.machineFor(j)] {
			continue
		}
		if in.awaitsRemoteWork && !i.hasBegunRemoteWork(j) {
			continue
		}
		in.victim = j
		in.start = start
		i.busy[in.machineFor(j)] = true
		return true
	}
	return false
}

func (i *injector) hasBegunRemoteWork(j *runningJob) bool {
	outlastsJob := j.way == sshCommand || j.way == polledRollout
	return outlastsJob && i.team.web.hasRecordOf(j.name)
}

func (f plannedFault) machineFor(victim *runningJob) string {
	if f.kind.reach == everyJob {
		return "authority"
	}
	return victim.runner
}

func (i *injector) inject(in *injection) {
	tm := i.team
	what := fmt.Sprintf("fault %s at %s on %s", in.kind.name, in.victim.name, in.machineFor(in.victim))
	result := faultResult{kind: in.kind, victim: in.victim.jobSpec, began: time.Now()}
	tm.events.Printf("%s for %s", what, in.duration.Round(time.Millisecond))
	assert.NoError(tm.t, in.kind.inject(in), what)
	switch in.kind.reach {
	case oneRunner:
		assert.True(tm.t, tm.awaitConnected(in.victim.machine), "the runner has not connected again after the %s", what)
	case everyJob:
		assert.True(tm.t, tm.awaitConnected(), "a runner has not connected again after the %s", what)
	case oneJob:
	}
	tm.events.Printf("%s is over", what)
	result.ended = time.Now().Add(aftermath)

	i.mu.Lock()
	defer i.mu.Unlock()
	i.done = append(i.done, result)
	delete(i.busy, in.machineFor(in.victim))
}

func listPlan(seed uint64, only string, length int) (names []string) {
	plan := newFaultPlan(faultKinds, seed, only)
	for range length {
		names = append(names, plan.next().kind.name)
	}
	return names
}

func TestFaultPlan_DependsOnlyOnItsSeed(t *testing.T) {
	t.Parallel()
	require.Equal(t, listPlan(1, "", 100), listPlan(1, "", 100))
	require.NotEqual(t, listPlan(1, "", 100), listPlan(2, "", 100))
}

func TestFaultPlan_HasEachKindInItsFirstFiftyFaults(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		planned := listPlan(seed, "", 50)
		for _, kind := range faultKinds {
			require.Contains(t, planned, kind.name, "seed %d", seed)
		}
	}
}

func TestFaultPlan_MayBeLimitedToSomeKinds(t *testing.T) {
	t.Parallel()
	require.Subset(t, []string{"cancel", "machine-pause", "machine-pause+force"}, listPlan(1, "cancel,machine-pause", 20))
	require.Empty(t, newFaultPlan(faultKinds, 1, "no-such-fault").kinds)
}
