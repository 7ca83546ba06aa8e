package inmemory_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// program is one process with threads, whose requests name all devices that it holds. Each request has a holder of
// its own, which begins with the name of the program.
type program struct {
	name     string
	s        session
	requests int
}

func (p *program) holds(l lease.Lease) bool { return strings.HasPrefix(l.Holder.ID, p.name+"-") }

func (p *program) listLeases() []lease.Lease {
	leases := slices.DeleteFunc(p.s.set().Leases, func(l lease.Lease) bool { return !p.holds(l) })
	slices.SortStableFunc(leases, func(a, b lease.Lease) int { return a.AcquiredAt.Compare(b.AcquiredAt) })
	return leases
}

func (p *program) ask(model string) lease.Answer {
	var held []string
	for _, l := range p.listLeases() {
		held = append(held, l.Scope.Name())
	}
	p.requests++
	return p.s.acquireWhileHolding(fmt.Sprint(p.name, "-", p.requests), held, model)
}

// threadLab is a lab in which time passes in steps, and every grant is claimed.
type threadLab struct{ randomLab }

func newThreadLab(t *testing.T, seed uint64, devices ...string) *threadLab {
	l := &threadLab{randomLab{world: newWorld(t), dice: rand.New(rand.NewPCG(seed, 1))}}
	for range 1 + seed%2 {
		l.replicas = append(l.replicas, l.start(labOf(devices...)))
	}
	l.hosts = []session{l.register(l.replicas[0], "east"), l.register(l.replicas[0], "west")}
	return l
}

// finishTest lets the thread with this lease release it, and ask for the same model again.
func (l *threadLab) finishTest(p *program, held lease.Lease) {
	l.connect(p.s).release(&held)
	p.s = l.connect(p.s)
	p.ask(held.Scope.Name()[:1])
	l.passRechecks()
}

func (l *threadLab) wait(d time.Duration) {
	for end := l.clock.Now().Add(d); l.clock.Now().Before(end); {
		l.passRechecks()
	}
}

func TestPassing_EndsForThreadsThatKeepAsking(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		devices []string
		// threads has the models of the threads of each program.
		threads []string
		wanted  []string
	}{
		{"three threads", []string{"a1", "a2", "a3"}, []string{"aaa"}, []string{"a", "a"}},
		{"more threads than boards", []string{"a1", "a2", "a3"}, []string{"aaaaaaaa"}, []string{"a", "a"}},
		{"two programs", []string{"a1", "a2", "a3", "a4"}, []string{"aaa", "aaa"}, []string{"a", "a"}},
		{"a job for all boards", []string{"a1", "a2", "a3"}, []string{"aaaa"}, []string{"a", "a", "a"}},
		{"one board of each model", []string{"a1", "b1"}, []string{"ab"}, []string{"a", "b"}},
		{"two boards of each model", []string{"a1", "a2", "b1", "b2"}, []string{"aabb"}, []string{"a", "b"}},
		{"more threads than boards of two models", []string{"a1", "a2", "b1", "b2"}, []string{"aaabbb", "ab"}, []string{"a", "b"}},
	} {
		for seed := range uint64(8) {
			t.Run(fmt.Sprint(tt.name, ", seed ", seed), func(t *testing.T) {
				t.Parallel()
				l := newThreadLab(t, seed, tt.devices...)
				var programs []*program
				for i, models := range tt.threads {
					p := &program{name: fmt.Sprint("p", i), s: l.hosts[0]}
					programs = append(programs, p)
					for _, model := range models {
						p.s = l.connect(p.s)
						p.ask(string(model))
					}
				}
				l.connect(l.hosts[1]).acquireDevices("large", time.Hour, tt.wanted...)
				l.passRechecks()

				// In a round, each thread that has a board finishes its test, in a random order.
				jobsPerRound := len(strings.Join(tt.threads, ""))
				for finished := 0; l.hosts[1].isWaiting("large"); {
					require.Less(t, finished, 3*jobsPerRound, "the large job starves")
					finished += l.finishRunningTests(programs)
				}
				require.Len(t, l.hosts[1].set().Leases, len(tt.wanted))
			})
		}
	}
}

// finishRunningTests returns how many there were. It stops when the large job has started.
func (l *threadLab) finishRunningTests(programs []*program) (finished int) {
	var steps []func()
	for _, p := range programs {
		for _, held := range p.listLeases() {
			steps = append(steps, func() { l.finishTest(p, held) })
		}
	}
	require.NotEmpty(l.t, steps, "all jobs wait for each other")
	for _, i := range l.dice.Perm(len(steps)) {
		if !l.hosts[1].isWaiting("large") {
			break
		}
		steps[i]()
		finished++
	}
	return finished
}

func TestPassing_GoesOnForASessionThatWasGrantedAfterTheWaiterCame(t *testing.T) {
	t.Parallel()
	l := newThreadLab(t, 0, "a1", "o1")
	former := l.hosts[1].acquireDevices("former", 0, "o").Lease
	p := &program{name: "session", s: l.connect(l.hosts[0])}
	p.ask("o")
	l.connect(l.hosts[1]).acquireDevices("large", time.Hour, "a", "o")
	l.connect(l.hosts[1]).release(former)
	l.passRechecks()

	for range 5 {
		test := p.ask("a")
		require.Equal(t, lease.Acquired, test.Code, test.Detail)
		l.connect(p.s).release(test.Lease)
	}
	l.connect(p.s).release(&p.listLeases()[0])
	l.passRechecks()
	require.False(t, l.hosts[1].isWaiting("large"))
}

// The program takes its next board before it releases the last one, and the large job needs both.
func TestPassing_EndsEachStallOfAProgramThatKeepsATakenBoard(t *testing.T) {
	t.Parallel()
	l := newThreadLab(t, 0, "a1", "a2")
	p := &program{name: "chain", s: l.hosts[0]}
	p.ask("a")
	l.connect(l.hosts[1]).acquireDevices("large", time.Hour, "a", "a")
	l.passRechecks()
	require.Equal(t, lease.Acquired, p.ask("a").Code)

	for _, stall := range []time.Duration{time.Minute, 8 * time.Minute} {
		l.connect(p.s).release(&p.listLeases()[0])
		next := p.ask("a")
		require.Equal(t, lease.Queued, next.Code)
		require.Contains(t, next.Detail, "run:large goes first")
		l.wait(stall - 10*time.Second)
		require.Len(t, p.listLeases(), 1)
		l.wait(20 * time.Second)
		require.Len(t, p.listLeases(), 2)
	}
}

// The program uses the instrument for each test, and has taken the board for its whole session.
func TestPassing_StallsASessionOnATakenBoardOnlyOnce(t *testing.T) {
	t.Parallel()
	l := newThreadLab(t, 0, "a1", "o1")
	p := &program{name: "session", s: l.hosts[0]}
	first := p.ask("o").Lease
	l.connect(l.hosts[1]).acquireDevices("large", time.Hour, "a", "o")
	l.passRechecks()
	require.Equal(t, lease.Acquired, p.ask("a").Code)
	l.connect(p.s).release(first)
	require.Equal(t, lease.Queued, p.ask("o").Code)
	l.wait(70 * time.Second)

	for range 5 {
		l.connect(p.s).release(&p.listLeases()[1])
		require.Equal(t, lease.Acquired, p.ask("o").Code)
	}
}

func TestPassing_EndsAStallWhileAnotherSessionPasses(t *testing.T) {
	t.Parallel()
	l := newThreadLab(t, 0, "a1", "o1", "p1")
	session := &program{name: "session", s: l.hosts[0]}
	session.ask("p")
	l.connect(l.hosts[1]).acquireDevices("large", time.Hour, "a", "o", "p")
	l.passRechecks()
	stalled := &program{name: "stalled", s: l.hosts[0]}
	require.Equal(t, lease.Acquired, stalled.s.acquireWhileHolding("stalled-0", []string{"p1"}, "o").Code)
	require.Equal(t, lease.Queued, stalled.ask("a").Code)

	for tests := 0; len(stalled.listLeases()) == 1; tests++ {
		require.Less(t, tests, 4, "the stall does not end")
		if test := session.ask("a"); test.Code == lease.Acquired {
			l.wait(30 * time.Second)
			l.connect(session.s).release(test.Lease)
		}
		l.passRechecks()
	}
}

// The large job waits for the first program. That waits behind a request by name, which waits for the second.
func TestPassing_EndsACycleThroughARequestByName(t *testing.T) {
	t.Parallel()
	l := newThreadLab(t, 0, "a1", "b1", "o1", "p1")
	first := &program{name: "first", s: l.hosts[0]}
	second := &program{name: "second", s: l.hosts[0]}
	first.ask("o")
	second.ask("p")
	l.connect(l.hosts[1]).acquireDevices("large", time.Hour, "b", "o")
	l.connect(l.hosts[1]).acquireDevices("named", time.Hour, "a1", "p1")
	l.passRechecks()
	first.ask("a")
	second.ask("b")

	l.wait(80 * time.Second)

	require.Len(t, second.listLeases(), 2)
}

func TestPassing_NeedsADeviceThatTheWaiterWaitsFor(t *testing.T) {
	t.Parallel()
	w, s := startLabWithKeptBoard(t)
	s.acquireWhileHolding("awaited", []string{"o1"}, "o") // it waits, but not for the next program
	w.passRecheck(s)

	require.Equal(t, lease.Queued, s.acquireWhileHolding("other", []string{"p1"}, "b").Code)
}

func TestPassing_CountsADeviceAgainThatWasGrantedWithoutAPass(t *testing.T) {
	t.Parallel()
	l := newThreadLab(t, 0, "a1", "a2", "o1")
	first := &program{name: "first", s: l.hosts[0]}
	first.ask("o")
	l.connect(l.hosts[1]).acquireDevices("large", time.Hour, "a", "o")
	l.passRechecks()
	taken := first.ask("a").Lease
	require.Equal(t, []scope.Scope{taken.Scope}, l.hosts[1].set().Waiters[0].Passes.Taken)
	l.connect(first.s).release(taken)
	l.passRechecks()

	later := l.connect(l.hosts[0]).acquireDevices("later", 0, "a") // the other board is kept now

	require.Equal(t, taken.Scope, later.Lease.Scope)
	require.Empty(t, l.hosts[1].set().Waiters[0].Passes.Taken)
}
