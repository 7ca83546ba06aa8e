//go:build linux

package wrap

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func second(seconds float64) boottime.Instant {
	return boottime.Instant(0).Add(time.Hour + time.Duration(seconds*float64(time.Second)))
}

// confirmed is a hold that is uncertain after 9 s, and ends after 14 s.
func confirmed() client.Event {
	return client.Event{State: ownership.Owned, UncertainAt: second(9), KillAt: second(11), Deadline: second(14)}
}

func grace(d time.Duration) cli.Period { return cli.Period{Time: d, Given: true} }

// TestFC25_WhatIsDueAtEachMoment names the commands that a watcher has at each second.
func TestFC25_WhatIsDueAtEachMoment(t *testing.T) {
	t.Parallel()
	uncertain, lost := confirmed(), confirmed()
	uncertain.State, lost.State = ownership.Uncertain, ownership.Lost
	for name, c := range map[string]struct {
		line               Timeline
		freeze, term, kill float64 // the first second at which it is due; 0: never
	}{
		"hold":                             {Timeline{Hold: confirmed()}, 0, 11, 14},
		"freeze":                           {Timeline{Hold: confirmed(), Freeze: true}, 9, 11, 14},
		"the sidecar is in doubt":          {Timeline{Hold: uncertain, Freeze: true}, 1, 11, 14},
		"a short grace":                    {Timeline{Hold: confirmed(), Grace: grace(time.Second)}, 0, 13, 14},
		"a grace from before the doubt":    {Timeline{Hold: confirmed(), Grace: grace(time.Hour)}, 0, 9, 14},
		"told by a person":                 {Timeline{Hold: confirmed(), Freeze: true, leaving: true}, 0, 11, 14},
		"told for a newer run":             {Timeline{Hold: confirmed(), Freeze: true, terminating: true}, 0, 1, 14},
		"lost":                             {Timeline{Hold: lost, Freeze: true}, 0, 1, 1},
		"over":                             {Timeline{Hold: confirmed(), killNow: true}, 0, 1, 1},
		"no hold":                          {Timeline{}, 0, 0, 0},
		"no hold, told":                    {Timeline{terminating: true}, 0, 1, 0},
		"left behind":                      {Timeline{Hold: confirmed(), Freeze: true, exited: second(2)}, 0, 3, 6},
		"left behind, with a grace":        {Timeline{Hold: confirmed(), Grace: grace(4 * time.Second), exited: second(2)}, 0, 3, 7},
		"left behind near the end":         {Timeline{Hold: confirmed(), exited: second(12)}, 0, 11, 14},
		"left behind by one that was told": {Timeline{Hold: confirmed(), terminating: true, exited: second(2)}, 0, 1, 6},
		"left behind without a hold":       {Timeline{Grace: grace(10 * time.Second), exited: second(2)}, 0, 3, 13},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var freeze, term, kill float64
			for s := 20.0; s > 0; s-- {
				due := c.line.actionsDueAt(second(s))
				if due.freeze {
					freeze = s
				}
				if due.term {
					term = s
				}
				if due.kill {
					kill = s
				}
			}
			require.Equal(t, []float64{c.freeze, c.term, c.kill}, []float64{freeze, term, kill}, "freeze, TERM, KILL")
		})
	}
}

// TestNothingIsDueBeforeTheNextLook: a loop that sleeps for as long as next says misses nothing,
// and TERM is repeated until the end.
func TestNothingIsDueBeforeTheNextLook(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		line  Timeline
		polls []float64
	}{
		"hold":        {Timeline{Hold: confirmed()}, []float64{11, 12, 13, 14}},
		"freeze":      {Timeline{Hold: confirmed(), Freeze: true}, []float64{9, 11, 12, 13, 14}},
		"short grace": {Timeline{Hold: confirmed(), Grace: grace(500 * time.Millisecond)}, []float64{13.5, 14}},
		"told":        {Timeline{Hold: confirmed(), terminating: true}, []float64{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14}},
		"left behind": {Timeline{Hold: confirmed(), exited: second(0)}, []float64{1, 2, 3, 4}},
		"no hold":     {Timeline{}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var polls []float64
			for now := second(0); !c.line.actionsDueAt(now).kill; {
				next := c.line.timeUntilNextAction(now)
				if next >= maxSleep {
					break
				}
				for step := next / 10; step < next; step += next / 10 { // nothing changes in between
					require.Equal(t, c.line.actionsDueAt(now), c.line.actionsDueAt(now.Add(step)))
				}
				now = now.Add(next)
				polls = append(polls, now.Sub(second(0)).Seconds())
			}
			require.Equal(t, c.polls, polls)
		})
	}
}
