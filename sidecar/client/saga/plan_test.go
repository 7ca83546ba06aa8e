package saga_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client/saga"
)

func place(domain, name string) saga.Place {
	s, err := scope.Parse("acme/environment:" + name)
	if err != nil {
		panic(err)
	}
	return saga.Place{Domain: domain, Scope: s}
}

// somePlaces draws several of them in any order.
func somePlaces(t *rapid.T) []saga.Place {
	var all []saga.Place
	for _, domain := range []string{"east", "north", "west"} {
		for _, name := range []string{"prod", "staging"} {
			all = append(all, place(domain, name))
		}
	}
	n := rapid.IntRange(1, len(all)).Draw(t, "places")
	return rapid.Permutation(all).Draw(t, "order")[:n]
}

func TestAPlanIsInOneOrderWhateverItWasAskedIn(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		places := somePlaces(t)
		plan, err := saga.NewPlan(places)
		require.NoError(t, err)
		again, err := saga.NewPlan(rapid.Permutation(places).Draw(t, "again"))
		require.NoError(t, err)
		require.Equal(t, plan, again)
	})
	_, err := saga.NewPlan(nil)
	require.ErrorContains(t, err, "no place")
	_, err = saga.NewPlan([]saga.Place{place("east", "prod"), place("west", "prod"), place("east", "prod")})
	require.ErrorContains(t, err, "acme/environment:prod in east is named twice")
}

// traces is what one saga has left in all domains.
type traces struct {
	reserved, held map[saga.Place]bool
}

// leave does a step as the authorities would.
func (w traces) leave(s saga.Step) {
	switch s.Action {
	case saga.Reserve:
		w.reserved[s.Place] = true
	case saga.Hold:
		delete(w.reserved, s.Place)
		w.held[s.Place] = true
	case saga.Cancel:
		delete(w.reserved, s.Place)
	case saga.Release:
		delete(w.held, s.Place)
	case saga.Await:
	}
}

var errStep = errors.New("it failed")

func TestFC35_RandomFailuresLeaveAllOrNothing(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		places := somePlaces(t)
		plan, err := saga.NewPlan(places)
		require.NoError(t, err)
		w := traces{map[saga.Place]bool{}, map[saga.Place]bool{}}
		var stuck []string // could not be undone
		err = plan.Run(func(s saga.Step) error {
			if s.Action == saga.Reserve || s.Action == saga.Await {
				require.Empty(t, w.held, "held while the saga may have to wait")
			}
			undoes := s.Action == saga.Cancel || s.Action == saga.Release
			outcome := rapid.SampledFrom([]string{"done", "done", "done", "done", "failed", "answer lost"}).Draw(t, s.String())
			if outcome != "failed" {
				w.leave(s)
			}
			if outcome != "done" && undoes {
				stuck = append(stuck, s.String())
			}
			if outcome != "done" {
				return errStep
			}
			return nil
		})
		if err == nil {
			require.Len(t, w.held, len(places))
			require.Empty(t, w.reserved)
			return
		}
		require.ErrorIs(t, err, errStep)
		var failed *saga.FailedError
		require.ErrorAs(t, err, &failed)
		require.Len(t, failed.Left, len(stuck), "what may be left is told")
		for p := range w.reserved { // until it expires
			require.Contains(t, stuck, fmt.Sprintf("cancel %s", p))
		}
		for p := range w.held { // until the sidecar notices that nobody follows it
			require.Contains(t, stuck, fmt.Sprintf("release %s", p))
		}
	})
}

// rival is a saga among others: how far it is in its plan.
type rival struct {
	name string
	plan saga.Plan
	at   int
}

// goesOn does the next step if the others let it; after the last one it gives
// everything back.
func (r *rival) goesOn(reserved, held map[saga.Place]string) bool {
	s := r.plan[r.at]
	free := func(m map[saga.Place]string) bool { return m[s.Place] == "" || m[s.Place] == r.name }
	switch {
	case s.Action == saga.Reserve && !free(reserved), s.Action != saga.Reserve && !free(held):
		return false
	case s.Action == saga.Reserve:
		reserved[s.Place] = r.name
	case s.Action == saga.Hold:
		delete(reserved, s.Place)
		held[s.Place] = r.name
	}
	r.at++
	if r.at == len(r.plan) {
		for _, s := range r.plan {
			delete(held, s.Place)
		}
	}
	return true
}

func TestFC35_SagasOverTheSameScopesNeverDeadlock(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		reserved, held := map[saga.Place]string{}, map[saga.Place]string{}
		var rivals []*rival
		for i := range rapid.IntRange(2, 5).Draw(t, "sagas") {
			plan, err := saga.NewPlan(somePlaces(t))
			require.NoError(t, err)
			rivals = append(rivals, &rival{name: fmt.Sprint("saga ", i), plan: plan})
		}
		for len(rivals) > 0 {
			order := rapid.Permutation(rivals).Draw(t, "who tries first")
			if !slices.ContainsFunc(order, func(r *rival) bool { return r.goesOn(reserved, held) }) {
				require.FailNow(t, "everybody waits", "promised %v, held %v", reserved, held)
			}
			rivals = slices.DeleteFunc(rivals, func(r *rival) bool { return r.at == len(r.plan) })
		}
	})
}

func TestAFailureSaysWhatEndsByItself(t *testing.T) {
	t.Parallel()
	plan, err := saga.NewPlan([]saga.Place{place("west", "prod"), place("east", "prod")})
	require.NoError(t, err)
	var done []string
	err = plan.Run(func(s saga.Step) error {
		done = append(done, s.String())
		if s.Place.Domain == "west" && s.Action == saga.Hold || s.Place.Domain == "east" && s.Action == saga.Cancel {
			return errStep
		}
		return nil
	})
	require.EqualError(t, err, "hold acme/environment:prod in west: it failed; it ends by itself: cancel acme/environment:prod in east: it failed")
	require.Equal(t, strings.Split(`reserve acme/environment:prod in east
reserve acme/environment:prod in west
await acme/environment:prod in east
await acme/environment:prod in west
hold acme/environment:prod in east
hold acme/environment:prod in west
release acme/environment:prod in west
release acme/environment:prod in east
cancel acme/environment:prod in west
cancel acme/environment:prod in east`, "\n"), done)
}
