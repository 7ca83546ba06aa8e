package plan

import (
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/moment"
)

// Member is one of the jobs for which a system holds a lock together.
type Member struct {
	Job
	ID       string
	Needs    []string // the ids of the members that end before it starts
	Commands int
	Repeats  bool // several copies of it can run at once
	Optional bool // it may be skipped
	Opaque   bool // it has no command that `forgeyard run` could wrap
	// Stop, if not nil, lets the same job of a newer run stop this one.
	Stop *Lock
}

// Span holds locks from the start of the first member to the end of the last one.
type Span struct {
	At      Place
	Title   string // what the members make up, such as "the workflow"
	Locks   []Lock
	Lineage string // a shell word that names one run of it
	Ordinal string // a shell word; it keeps an older run from cancelling a newer one
	// First and Last say where the added jobs belong.
	First, Last string
}

// AddSpan adds the members with the locks of the span. Members that run one after the other pass the
// scopes on. For any others, an added job before them acquires the scopes, and one after them releases.
func (p *Plan) AddSpan(s Span, members []Member) {
	if len(members) == 1 && !members[0].Repeats && !members[0].Opaque {
		p.addMember(members[0], s.Locks)
		return
	}
	if s.Ordinal != "" {
		p.Notef(s.At, "%s holds its scope with --ordinal, so that an older run cannot cancel a newer one; running an older run again is refused after a newer one has succeeded", s.Title)
	}
	if chain := sequentialOrder(members); chain != nil {
		p.Notef(s.At, "%s keeps its scope between its jobs for %s at most (--keep-for); if it is cancelled between two jobs, others wait that long", s.Title, moment.Short(p.KeepFor))
		for i, m := range chain {
			p.addMember(m, s.locksForJob(i < len(chain)-1))
		}
		return
	}
	p.Notef(s.At, "%s cannot pass its scope from job to job, so two added lines acquire and release it; the jobs between them are not fenced, and must end within %s (--keep-for)", s.Title, moment.Short(p.KeepFor))
	p.Add(Job{At: s.At, Title: s.First, Locks: s.locksForJob(true), Added: true})
	for _, m := range members {
		p.addMember(m, p.memberCancelLocks(s, m))
	}
	p.Add(Job{At: s.At, Title: s.Last, Locks: []Lock{s.buildReleaseLock()}, Added: true})
}

// addMember adds a member with further locks around its own.
func (p *Plan) addMember(m Member, outer []Lock) {
	m.Locks = append(outer[:len(outer):len(outer)], m.Locks...)
	p.Add(m.Job)
	p.NoteCommands(m.Job, m.Commands)
}

// memberCancelLocks returns the lock by which a newer run stops the member, if newer runs cancel older ones.
func (p *Plan) memberCancelLocks(s Span, m Member) []Lock {
	switch {
	case m.Stop == nil:
		return nil
	case m.Opaque:
		p.Notef(m.At, "%s has no command to wrap, so a newer run does not stop it", m.Title)
		return nil
	}
	p.Notef(s.At, "a newer run stops each job of %s only when it starts the same job", s.Title)
	l := *m.Stop
	l.Ordinal = s.Ordinal
	return []Lock{l}
}

// locksForJob returns the locks of the span for one of its jobs.
func (s Span) locksForJob(keep bool) []Lock {
	out := make([]Lock, len(s.Locks))
	for i, l := range s.Locks {
		l.Lineage, l.Ordinal, l.Keep = s.Lineage, s.Ordinal, keep
		out[i] = l
	}
	return out
}

// buildReleaseLock returns the lock that acquires the kept scopes and releases them. It leaves them alone if
// another run holds them by now.
func (s Span) buildReleaseLock() Lock {
	out := Lock{Mode: lease.ModeQueue, Lineage: s.Lineage, SkipIfBusy: true}
	for _, l := range s.Locks {
		out.Wants = append(out.Wants, l.Wants...)
	}
	return out
}

// sequentialOrder returns the members in the order in which they run. It returns nil unless each of them
// runs exactly once, and no two can run at the same time.
func sequentialOrder(members []Member) []Member {
	waits, next := make([]int, len(members)), map[string][]int{}
	var ready []int
	for i, m := range members {
		if m.Repeats || m.Optional || m.Opaque {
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
			if waits[i]--; waits[i] == 0 {
				ready = append(ready, i)
			}
		}
	}
	if len(out) != len(members) {
		return nil
	}
	return out
}
