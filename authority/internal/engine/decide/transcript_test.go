package decide_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Stories are texts: a line is a step, the indented lines below it are what came
// of it. UPDATE=1 writes them anew.
func TestStories(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			want, err := os.ReadFile(file)
			require.NoError(t, err)
			got := newStory().record(string(want))
			if os.Getenv("UPDATE") != "" {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
				return
			}
			require.Equal(t, string(want), got)
		})
	}
}

type story struct {
	*world
	scopes map[string]scope.Scope
	runs   map[string]waitqueue.Waiter // by name
}

func newStory() *story {
	return &story{world: newWorld(), scopes: map[string]scope.Scope{}, runs: map[string]waitqueue.Waiter{}}
}

// record runs every step and writes what came of it below.
func (s *story) record(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if strings.HasPrefix(line, "  ") {
			continue
		}
		out.WriteString(line + "\n")
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		before := s.describeQueues()
		if said := s.step(strings.Fields(line)); said != "" {
			fmt.Fprintf(&out, "  %s\n", said)
		}
		s.follow()
		s.claimAll()
		for _, change := range s.describeQueues() {
			if !slices.Contains(before, change) {
				fmt.Fprintf(&out, "  %s\n", change)
			}
		}
	}
	return out.String()
}

func (s *story) step(words []string) string {
	verb, name, rest := words[0], words[1], words[2:]
	switch verb {
	case "scope": // scope NAME [kind=..] [units=N] [limit=N] [pass_for=..]
		units, _ := strconv.Atoi(option(rest, "units", "1"))
		s.scopes[name] = s.scopeOfKind(scope.Kind(option(rest, "kind", string(scope.Custom))), name, units)
		p := s.policies[s.scopes[name]]
		p.QueueLimit, _ = strconv.Atoi(option(rest, "limit", "0"))
		p.PassFor, _ = time.ParseDuration(option(rest, "pass_for", "0s"))
		s.policies[s.scopes[name]] = p
		return ""
	case "run": // run NAME SCOPE[+SCOPE] [mode=..] [wait=..] [waited=..] [lineage=..] [ordinal=N] [operation=rollback]
		return s.run(name, rest)
	case "ends": // ends RUN [succeeded]
		for _, l := range s.of(name) {
			r := lease.ReleaseRequest{Ref: ref(l), Why: lease.Released, Succeeded: slices.Contains(rest, "succeeded")}
			s.do(decide.Release(l.Scope, r))
		}
		return ""
	case "hands-on": // hands-on RUN to=RUN
		l := s.of(name)[0]
		to := s.runs[option(rest, "to", "")]
		a := s.do(decide.HandOn(l.Scope, lease.ReleaseRequest{Ref: ref(l), Why: lease.Released}, to.ID))[0]
		return said(a)
	case "cancel":
		w := s.runs[name]
		return said(s.do(decide.Cancel(w.Scopes(), w.Session, "nonce-"+w.Session, w.ID))[0])
	case "pass": // pass DURATION
		d, _ := time.ParseDuration(name)
		s.now = s.now.Add(d)
		for id := range s.sessions {
			s.beats(id)
		}
		s.sweep()
		return ""
	}
	return "what is " + verb + "?"
}

func option(words []string, name, otherwise string) string {
	for _, w := range words {
		if v, ok := strings.CutPrefix(w, name+"="); ok {
			return v
		}
	}
	return otherwise
}

func (s *story) run(name string, rest []string) string {
	s.joins(name)
	var wanted []waitqueue.Ask
	mode := lease.Mode(option(rest, "mode", string(lease.ModeQueue)))
	for _, sc := range strings.Split(rest[0], "+") {
		units := 1
		if mode == lease.ModeAllowParallel {
			units = 0
		}
		wanted = append(wanted, waitqueue.Ask{Scope: s.scopes[sc], Units: units})
	}
	wait, _ := time.ParseDuration(option(rest, "wait", "1h"))
	operation := lease.Operation(option(rest, "operation", "deploy"))
	id, a := s.requests(name, wait, func(w *waitqueue.Waiter) {
		w.Holder.ID, w.Mode, w.Supersedable = name, mode, !operation.Final()
		w.Lineage, w.Heir = option(rest, "lineage", ""), slices.Contains(rest, "heir")
		w.Ordinal, _ = strconv.ParseUint(option(rest, "ordinal", "0"), 10, 64)
		if waited, err := time.ParseDuration(option(rest, "waited", "")); err == nil {
			w.AskedAt = s.now.Add(-waited)
		}
		w.Replaceable = mode == lease.ModeLatest && !operation.Final()
		s.resolved(w)
		s.runs[name] = *w
	}, wanted...)
	if w, ok := s.waiters[id]; ok {
		s.runs[name] = w
	}
	if a.Code == lease.Acquired {
		return ""
	}
	return said(a)
}

// claimAll is what every sidecar does as soon as it hears of a grant.
func (s *story) claimAll() {
	for _, l := range s.leases {
		if l.State == lease.Granted {
			s.claims(l)
		}
	}
}

func said(a lease.Answer) string {
	text := string(a.Code)
	if a.Reason != lease.NoReason {
		text += " (" + string(a.Reason) + ")"
	}
	if a.Detail != "" {
		text += ": " + a.Detail
	} else if a.Holder != nil {
		text += ": " + a.Holder.Holder.ID + " has it"
	}
	return text
}

// of lists what a run holds.
func (s *story) of(name string) []lease.Lease {
	var out []lease.Lease
	for _, sc := range s.scopes {
		for _, l := range s.held(sc) {
			if l.Holder.ID == name {
				out = append(out, l)
			}
		}
	}
	return out
}

// describeQueues says how everything stands, a line each.
func (s *story) describeQueues() []string {
	var out []string
	for name, sc := range s.scopes {
		for _, l := range s.held(sc) {
			line := fmt.Sprintf("%s has %s", l.Holder.ID, name)
			if l.Units() == 0 {
				line += " beside others"
			}
			switch {
			case l.State == lease.Draining:
				line = fmt.Sprintf("%s loses %s: %s %s", l.Holder.ID, name, l.EndReason, l.EndDetail)
			case l.SupersededBy != "":
				line = fmt.Sprintf("%s has to stop for %s", l.Holder.ID, l.SupersededBy)
			}
			out = append(out, line)
		}
	}
	for _, w := range s.waiters {
		if w.State == waitqueue.Left {
			out = append(out, fmt.Sprintf("%s waits no more: %s, %s", w.Holder.ID, w.Reason, w.Detail))
		}
		if w.Parked != "" {
			out = append(out, fmt.Sprintf("%s is parked: %s", w.Holder.ID, w.Parked))
		}
	}
	slices.Sort(out)
	return out
}
