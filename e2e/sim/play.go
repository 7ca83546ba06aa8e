package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/machine"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// History is what became of a story.
type History struct {
	Verdict   judge.Verdict
	Length    time.Duration
	Nodes     int
	Grants    int
	Calls     int // to providers
	LockWaits int
	Faults    map[string]int // how often each took effect
	Jobs      map[machine.State]int
	Notes     []string
}

// mostSteps bounds what may happen at one instant.
const mostSteps = 100_000

// Play plays a story until a promise is broken, or until everything has come to rest after its last line.
func Play(s story.Story, detail agenda.Detail) History {
	w := newWorld(s, detail)
	defer w.agenda.Close()
	w.play()
	h := History{
		Verdict: w.verdict,
		Length:  w.agenda.Now(),
		Nodes:   len(w.machines),
		Faults:  w.notes.Faults,
		Notes:   w.notes.Lines,
		Jobs:    map[machine.State]int{},
	}
	h.Grants, h.Calls = w.countGrantsAndCalls()
	for _, s := range w.sites {
		h.LockWaits += s.LockWaits
	}
	for _, j := range w.jobs {
		h.Jobs[j.State]++
	}
	return h
}

// play judges after every step. A panic is a verdict too, so that its story is shrunk.
func (w *world) play() {
	defer func() {
		if w.notes.Detail == agenda.Messages {
			return // the reader wants the stack
		}
		if p := recover(); p != nil {
			w.verdict.Break("panic", "%v", p)
		}
	}()
	for steps, at := 0, w.agenda.Now(); !w.isIdle && !w.verdict.Broken() && w.agenda.Step(); steps++ {
		for _, m := range w.machines {
			m.Watch()
		}
		for _, s := range w.sites {
			s.Watch()
		}
		if at != w.agenda.Now() {
			steps, at = 0, w.agenda.Now()
		} else if steps > mostSteps {
			w.verdict.Break("I9", "time does not pass")
		}
	}
}

// Explain shrinks a story that breaks a promise. It returns the text of a file for testdata, with what
// happens as comments.
func Explain(s story.Story) string {
	broken := Play(s, agenda.Nothing).Verdict
	s = story.Shrink(s, func(shorter story.Story) bool { return Play(shorter, agenda.Nothing).Verdict.Like(broken) })
	h := Play(s, agenda.Outline)
	return fmt.Sprintf("# %s\n%s\n# %s\n", h.Verdict, s, strings.ReplaceAll(strings.Join(h.Notes, "\n"), "\n", "\n# "))
}
