package waitqueue_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// One scope that is asked for half again as often as it can serve, for eight
// hours: every fourth request has priority 1, 10 or 63, the others 0. Nobody
// may be served before an earlier one beyond the bound, and the table shows
// what that means for each priority.
func TestSimulate_NobodyIsOvertakenBeyondTheBound(t *testing.T) {
	for seed := range uint64(20) {
		s := simulation{rng: rand.New(rand.NewPCG(seed, 34)), waits: map[int][]time.Duration{}, lead: map[int]time.Duration{}}
		s.runFor(8 * time.Hour)
		for p, lead := range s.lead {
			if bound := overtakingBound(p, aging); lead > bound {
				t.Errorf("seed %d: one of priority %d was overtaken by %v, the bound is %v", seed, p, lead, bound)
			}
		}
		if s.lead[0] == 0 {
			t.Errorf("seed %d: nobody was overtaken, so nothing was shown", seed)
		}
		if seed == 0 {
			t.Log("\n" + s.formatTable())
		}
	}
}

type simulation struct {
	rng     *rand.Rand
	waiting []waitqueue.Waiter
	served  int
	waits   map[int][]time.Duration
	// lead is, for each priority, the longest time by which a later request has overtaken a waiter.
	lead map[int]time.Duration
}

func (s *simulation) runFor(length time.Duration) {
	var now, arrival time.Duration
	for now < length || len(s.waiting) > 0 {
		for arrival <= now && arrival < length {
			s.addRequest(arrival)
			arrival += s.drawDuration(40 * time.Second)
		}
		if len(s.waiting) == 0 {
			if arrival >= length {
				return
			}
			now = arrival
			continue
		}
		s.serveNext(now)
		now += s.drawDuration(time.Minute)
	}
}

func (s *simulation) drawDuration(mean time.Duration) time.Duration {
	return time.Duration(s.rng.ExpFloat64()*float64(mean)) + 1
}

func (s *simulation) addRequest(at time.Duration) {
	priority := 0
	if s.rng.IntN(4) == 0 {
		priority = []int{1, 10, waitqueue.MaxPriority}[s.rng.IntN(3)]
	}
	s.served++
	s.waiting = append(s.waiting, newWaiter(fmt.Sprintf("%06d", s.served), at, priority, askForOneUnit("main")))
}

func (s *simulation) serveNext(now time.Duration) {
	next := grantWhatFits(s.waiting, map[string]int{"main": 1})[0]
	s.waits[next.Priority] = append(s.waits[next.Priority], start.Add(now).Sub(next.EnqueuedAt))
	s.waiting = slices.DeleteFunc(s.waiting, func(w waitqueue.Waiter) bool { return w.ID == next.ID })
	for _, w := range s.waiting {
		s.lead[w.Priority] = max(s.lead[w.Priority], next.EnqueuedAt.Sub(w.EnqueuedAt))
	}
}

func (s *simulation) formatTable() string {
	out := "priority  served       p50       p99       max  overtaken by     bound\n"
	for _, p := range []int{waitqueue.MaxPriority, 10, 1, 0} {
		w := s.waits[p]
		slices.Sort(w)
		at := func(q float64) time.Duration { return w[int(q*float64(len(w)-1))].Round(time.Second) }
		out += fmt.Sprintf("%8d  %6d %9v %9v %9v %13v %9v\n", p, len(w), at(.5), at(.99), at(1),
			s.lead[p].Round(time.Second), overtakingBound(p, aging))
	}
	return out
}

// overtakingBound is the longest time after which a request can come and still be
// served before a waiter of this priority.
func overtakingBound(priority int, aging time.Duration) time.Duration {
	return time.Duration(waitqueue.MaxPriority-priority) * aging
}
