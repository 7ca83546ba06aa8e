package plan

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// Member is one of the jobs for which a system holds a lock together.
type Member struct {
	Job
	ID       string
	Needs    []string // the ids of the members that end before it starts
	Repeats  bool     // several copies of it can run at once
	Optional bool     // it may be skipped, or the run goes on after it has failed
	Opaque   bool     // it runs no steps itself, so it cannot have a line
	// FailureGuard is set if it also starts after a job before it has failed. It says how to prevent that.
	FailureGuard string
	// Stop, if not nil, lets the same job of a newer run stop this one.
	Stop *Lock
}

// Span holds locks from the start of the first member to the end of the last one.
type Span struct {
	At      Position
	Title   string // what the members make up, such as "the workflow"
	Locks   []Lock
	Lineage Value // names one run of it
	// First and Last say where the added jobs belong. The last one must also run after a failure.
	First, Last string
}

// AddSpan adds the members with the locks of the span. Members that run one command each, one after the
// other, pass the scopes on. For any others, an added job before them acquires and keeps the scopes.
// In both cases an added last job gives the scopes back.
func (p *Plan) AddSpan(s Span, members []Member) {
	if len(members) == 1 && !members[0].Repeats && !members[0].Opaque {
		if members[0].Optional && slices.ContainsFunc(s.Locks, Lock.canSupersede) {
			p.Notef(s.At, "%s replaces an older run only if %s reaches its line, and not if it is skipped", s.Title, members[0].Title)
		}
		p.addMember(members[0], s.Locks)
		return
	}
	keepFor := timetext.Short(p.KeepFor)
	if chain := sequentialOrder(members); chain != nil {
		p.Notef(s.At, "%s keeps its scope between its jobs for %s at most (--keep-for); after that, and before a job that is run again, another run can come in between", s.Title, keepFor)
		for i, m := range chain {
			p.addMember(m, s.locksForJob(i < len(chain)-1))
		}
	} else {
		p.Notef(s.At, "%s cannot pass its scope from job to job, so two added lines acquire it and give it back; the jobs between them have only a lock, so they are not fenced and a crash blocks nothing; they must end within %s (--keep-for), and have no scope if they are run again alone", s.Title, keepFor)
		p.Add(Job{At: s.At, Title: s.First, Locks: s.locksForJob(true), Kind: AcquireOnly})
		for _, m := range members {
			if m.FailureGuard != "" {
				p.Notef(m.At, "%s also starts if the added first job has not acquired the scope, and then runs beside the holder; %s", m.Title, m.FailureGuard)
			}
			p.addMember(m, p.memberCancelLocks(s, m))
		}
	}
	p.Add(Job{At: s.At, Title: s.Last, Locks: s.locksForJob(false), Kind: GiveBack})
	if !p.System.runsJobsAfterCancel() {
		p.Notef(s.At, "no job runs after a cancel, so %s then stays kept for up to %s; run its `forgeyard give-back` line yourself, or choose a short --keep-for", s.Title, keepFor)
	}
}

// runsJobsAfterCancel reports whether a job can ask to run although its pipeline was cancelled.
func (s System) runsJobsAfterCancel() bool { return s != GitLab && s != Buildkite }

// addMember adds a member with further locks around its own.
func (p *Plan) addMember(m Member, outer []Lock) {
	m.Locks = slices.Concat(outer, m.Locks)
	p.Add(m.Job)
}

// memberCancelLocks returns the lock by which a newer run stops the member, if newer runs cancel older ones.
func (p *Plan) memberCancelLocks(s Span, m Member) []Lock {
	switch {
	case m.Stop == nil:
		return nil
	case len(m.Work.Commands) == 0:
		p.Notef(m.At, "%s has no command to wrap, so a newer run does not stop it, and runs at the same time", m.Title)
		return nil
	}
	p.Notef(s.At, "a newer run stops each job of %s only when it starts the same job, so different jobs of two runs can overlap", s.Title)
	return []Lock{*m.Stop}
}

// locksForJob returns the locks of the span for one of its jobs.
func (s Span) locksForJob(keep bool) []Lock {
	out := make([]Lock, len(s.Locks))
	for i, l := range s.Locks {
		l.Lineage, l.Keep = s.Lineage, keep
		out[i] = l
	}
	return out
}

// sequentialOrder returns the members in the order in which they run. It returns nil unless each of them
// runs exactly once, is covered by its line, and no two can run at the same time.
func sequentialOrder(members []Member) []Member {
	waits, next := make([]int, len(members)), map[string][]int{}
	var ready []int
	for i, m := range members {
		if m.Repeats || m.Optional || m.Opaque || len(m.Work.differences()) > 0 {
			return nil
		}
		for _, id := range m.Needs {
			waits[i]++
			next[id] = append(next[id], i)
		}
		if waits[i] == 0 {
			ready = append(ready, i)
		}
	}
	var out []Member
	for len(ready) == 1 {
		m := members[ready[0]]
		out, ready = append(out, m), nil
		for _, i := range next[m.ID] {
			waits[i]--
			if waits[i] == 0 {
				ready = append(ready, i)
			}
		}
	}
	if len(out) != len(members) {
		return nil
	}
	return out
}
