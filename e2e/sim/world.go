package sim

import (
	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/machine"
	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// world is everything of one history. It hands each line of the story to its subject.
type world struct {
	agenda  agenda.Agenda
	notes   agenda.Notes
	verdict judge.Verdict
	rest    story.Story // the lines that are still to come
	scopes  []story.Scope

	sites    []*site.Site
	machines []*machine.Machine
	subjects map[string]subject // sites and machines
	jobs     map[string]*machine.Job
	progress
}

type subject interface{ Do(story.Verb) }

func newWorld(s story.Story, detail agenda.Detail) *world {
	w := &world{rest: s, subjects: map[string]subject{}, jobs: map[string]*machine.Job{}}
	w.notes = agenda.Notes{Agenda: &w.agenda, Detail: detail, Faults: map[string]int{}}
	for _, l := range s {
		if policy, ok := l.Do.(story.Scope); ok {
			w.scopes = append(w.scopes, policy)
		}
	}
	w.agenda.After(0, w.scheduleNextLines)
	w.agenda.After(queueCheck, w.checkQueues)
	w.agenda.After(deadlockCheck, w.checkDeadlocks)
	return w
}

func (w *world) scheduleNextLines() {
	for ; len(w.rest) > 0; w.rest = w.rest[1:] {
		l := w.rest[0]
		if wait := l.At - w.agenda.Now(); wait > 0 {
			w.agenda.After(wait, w.scheduleNextLines)
			return
		}
		if w.notes.Detail > agenda.Nothing && l.At > 0 {
			w.notes.Say("> %s", story.Sentence(l.Do))
		}
		w.noteActivity(l)
		w.applyVerb(l.Do)
	}
	w.awaitIdle()
}

func (w *world) applyVerb(verb story.Verb) {
	switch v := verb.(type) {
	case story.Scope:
	case story.Authority:
		s := site.New(v, w.scopes, &w.notes, &w.verdict)
		w.sites, w.subjects[v.Name] = append(w.sites, s), s
	case story.Node:
		w.addNode(v)
	case story.Clone:
		if m, ok := findSubject[*machine.Machine](w, v.Node); ok {
			w.addMachine(v.Node+"'", m.Clone(v))
		}
	case story.Run:
		w.scheduleJob(v)
	case story.GiveBack:
		if m, ok := findSubject[*machine.Machine](w, v.On); ok {
			m.GiveBack(v)
		}
	case story.Kill, story.Pause, story.Expect:
		w.doToJob(verb)
	case story.Reserve, story.ForceRelease, story.Prioritize, story.FreezeScopes, story.Drain, story.LowerOrdinal,
		story.Handover, story.CancelHandover, story.NameStandby, story.LetGo, story.OpenDomain:
		for _, s := range w.sites {
			s.Operator.Decide(verb)
		}
	case story.ListDevice, story.UnlistDevice:
		for _, s := range w.sites {
			s.ChangeInventory(verb)
		}
	case story.Join:
		w.joinSites(v)
	case story.ExpectOwner:
		w.expectOwner(v)
	case story.WayBack:
		w.checkWayBack(v)
	case story.Fill:
		w.runFillJobs(v, 0)
	default:
		if s, ok := findSubject[subject](w, story.Subject(verb)); ok {
			s.Do(verb)
		}
	}
}

// findSubject returns a site or a machine. A name that the story has not introduced is its own fault.
func findSubject[T subject](w *world, name string) (T, bool) {
	s, ok := w.subjects[name].(T)
	if !ok {
		w.verdict.Break("story", "%q is no authority or node of the story", name)
	}
	return s, ok
}

func (w *world) addNode(v story.Node) {
	if v.Authority == "" && len(w.sites) > 0 {
		v.Authority = w.sites[0].Name
	}
	if s, ok := findSubject[*site.Site](w, v.Authority); ok {
		w.addMachine(v.Name, machine.New(v, s, &w.notes))
	}
}

func (w *world) addMachine(name string, m *machine.Machine) {
	w.machines, w.subjects[name] = append(w.machines, m), m
}

func (w *world) doToJob(verb story.Verb) {
	j := w.jobs[story.Subject(verb)]
	if j == nil {
		w.verdict.Break("story", "job %q has not started", story.Subject(verb))
		return
	}
	switch v := verb.(type) {
	case story.Kill:
		switch {
		case v.Term:
			j.Term()
		case v.Release:
			j.ReleaseByOther()
		case v.Relay:
			j.EndRelay()
		case j.Kill():
			w.notes.Struck(v)
		}
	case story.Pause:
		if j.Pause(v.For) {
			w.notes.Struck(v)
		}
	case story.Expect:
		if string(j.State) != v.Is {
			w.verdict.Break("expect", "%s is %s, not %s", j, j.State, v.Is)
		}
	}
}

func (w *world) countGrantsAndCalls() (grants, calls int) {
	for _, s := range w.sites {
		grants += s.Judge.Grants
	}
	for _, m := range w.machines {
		calls += m.Calls
	}
	return grants, calls
}
