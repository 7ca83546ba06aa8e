package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// File is the name and the text of a configuration file.
type File struct {
	Name string
	Text []byte
}

// Position is a line of a file.
type Position struct {
	File string `json:"file"`
	Line int    `json:"line"`
}

// String returns file:line.
func (p Position) String() string { return fmt.Sprintf("%s:%d", p.File, p.Line) }

// Errorf returns an error that begins with the place.
func (p Position) Errorf(format string, args ...any) error {
	return fmt.Errorf("%s: %s", p, fmt.Sprintf(format, args...))
}

// Note says what has another meaning after the conversion, or was not converted.
type Note struct {
	Position
	Text string `json:"text"`
}

// Want is one scope of a lock.
type Want struct {
	Name
	At         Position
	Setting    string // as the system calls it
	Capacity   int    // 0: one holder
	Units      int    // 0: one
	QueueLimit int    // 0: the default
}

// Lock is one call of `forgeyard run`.
type Lock struct {
	Wants      []Want
	Mode       lease.Mode
	ModeFrom   string        // if not empty, an expression of the system that gives the mode
	Wait       time.Duration // 0: that of the options
	SkipIfBusy bool
	Priority   int
	Ordinal    Value // If it is zero, the lock has the ordinal of its system.
	Lineage    Value
	Keep       bool // keeps the scopes for the next job of the lineage
}

// JobKind says what the line of a job does.
type JobKind int

// A conversion adds the jobs of all kinds but the first.
const (
	WrapCommand JobKind = iota
	AcquireOnly
	GiveBack
)

// Job is a job or a step that needs a generated command line.
type Job struct {
	At    Position
	Title string
	Locks []Lock // the outermost first
	Kind  JobKind
	Work  Work
}

// Options are the settings that come from flags, not from the files.
type Options struct {
	Tenant  string
	Wait    time.Duration
	KeepFor time.Duration
}

// Plan is what was found in the files of one system.
type Plan struct {
	System System
	Options
	Jobs  []Job
	Pools []Want // need a rule even if no job names them

	notes        map[Note]bool
	leftOutLocks []Position
}

// Add adds a job if it has a lock, with a note for each part of its work that its line does not cover.
func (p *Plan) Add(j Job) {
	if len(j.Locks) == 0 {
		return
	}
	p.Jobs = append(p.Jobs, j)
	for _, l := range j.Locks {
		p.noteOrdinal(l)
	}
	if j.Kind == WrapCommand {
		for _, text := range j.Work.differences() {
			p.Notef(j.At, "%s %s", j.Title, text)
		}
	}
}

// Notef adds a note, unless the plan has it already.
func (p *Plan) Notef(at Position, format string, args ...any) {
	if p.notes == nil {
		p.notes = map[Note]bool{}
	}
	p.notes[Note{at, fmt.Sprintf(format, args...)}] = true
}

// LeaveOutLockf notes a setting that keeps jobs apart, and gets no line.
func (p *Plan) LeaveOutLockf(at Position, format string, args ...any) {
	p.Notef(at, "not converted: %s", fmt.Sprintf(format, args...))
	if !slices.Contains(p.leftOutLocks, at) {
		p.leftOutLocks = append(p.leftOutLocks, at)
	}
}

// sortedNotes returns the notes by file and line.
func (p *Plan) sortedNotes() []Note {
	out := make([]Note, 0, len(p.notes))
	for n := range p.notes {
		out = append(out, n)
	}
	slices.SortFunc(out, func(a, b Note) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Text, b.Text))
	})
	return out
}

// Priority returns the priority that is closest to that of a system, and notes the difference.
func (p *Plan) Priority(at Position, given int) int {
	n := min(max(given, 0), waitqueue.MaxPriority)
	if given != 0 {
		p.Notef(at, "priority %d is --priority %d (0 to %d); each step counts as a minute of waiting, so a job that has waited longer can come first", given, n, waitqueue.MaxPriority)
	}
	return n
}
