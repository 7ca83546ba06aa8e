package draw

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// The first seeds whose replicas recover from a failover. Lower ones have replicas of the release before,
// and package mutants relies on their histories.
const (
	firstWithFailovers     = 650
	firstSiteWithFailovers = 100
)

// useOldReplicas makes all replicas those of the release before.
func (a *author) useOldReplicas() {
	a.changeAuthorities(func(s *story.Authority) { s.Old = s.Replicas })
}

func (a *author) changeAuthorities(change func(*story.Authority)) {
	for i, l := range a.lines {
		if s, ok := l.Do.(story.Authority); ok {
			change(&s)
			a.lines[i].Do = s
		}
	}
}

// failovers draws failovers around jobs, with what makes a recovery hard. It has dice of its own.
func (a *author) failovers(seed uint64) {
	a.Dice = agenda.NewDice("failovers", seed)
	lossless := a.OneIn(5)
	a.changeAuthorities(func(s *story.Authority) { s.Old, s.Lossless = rarely(a, 12, 1), lossless })
	for range a.IntN(4) {
		t := a.target()
		f := story.Failover{Authority: t.authority.Name, For: a.UpTo(oneOf(a, time.Second, 5*time.Second, 20*time.Second)), Kills: rarely(a, 8, a.span())}
		if !lossless {
			f.Lag = a.UpTo(oneOf(a, 0, 100*time.Millisecond, 3*time.Second, 20*time.Second))
		}
		at := min(max(t.at-a.UpTo(f.Lag), a.begin, time.Second), a.busy-f.Lag)
		a.add(at, f)
		for range rarely(a, 2, 1+a.IntN(2)) {
			a.add(max(at+a.UpTo(f.Lag+f.For+4*time.Second)-2*time.Second, a.begin, time.Second), a.replicaFault(t.authority))
		}
	}
}

// firstWithLostGrants is the first seed that loseGrants adds to.
const firstWithLostGrants = 750

// loseGrants draws a short failover that takes a replica along, and loses the grants of jobs that outlast it.
func (a *author) loseGrants() {
	t := a.target()
	a.changeAuthorities(func(s *story.Authority) { s.Lossless = false })
	f := story.Failover{Authority: t.authority.Name, Lag: time.Second + a.UpTo(8*time.Second), For: a.UpTo(3 * time.Second), Kills: time.Second + a.span()}
	at := min(max(t.at-a.UpTo(f.Lag), a.begin, time.Second), a.busy-f.Lag)
	a.add(at, f)
	for _, s := range someOf(a, 2, a.scopes) {
		j := a.extraJob(at+a.UpTo(f.Lag), s.Name)
		j.Calls, j.Each = 10+a.IntN(10), 4*time.Second // a recovery waits for ten sweeps
		a.addJob(j)
	}
}

func (a *author) replicaFault(of story.Authority) story.Verb {
	replica := a.IntN(of.Replicas)
	return oneOf[story.Verb](a,
		story.ReplaceReplica{Authority: of.Name, Replica: replica, For: a.span(), Crash: a.OneIn(2), Forget: replica > 0 && a.OneIn(2)},
		story.CutOffReplica{Authority: of.Name, Replica: replica, For: a.span()},
		story.FreezeReplica{Authority: of.Name, Replica: replica, For: a.span()},
		story.FailStore{Authority: of.Name, For: a.span()})
}
