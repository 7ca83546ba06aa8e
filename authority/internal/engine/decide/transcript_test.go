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
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Transcripts are texts: a line is a step, and the indented lines below it are its
// results. UPDATE=1 rewrites them.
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
			got := newTranscript().runAndRecord(string(want))
			if os.Getenv("UPDATE") != "" {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
				return
			}
			require.Equal(t, string(want), got)
		})
	}
}

type transcript struct {
	*world
	scopes map[string]scope.Scope
	runs   map[string]waitqueue.Waiter // by name
}

func newTranscript() *transcript {
	return &transcript{world: newWorld(), scopes: map[string]scope.Scope{}, runs: map[string]waitqueue.Waiter{}}
}

// runAndRecord runs every step and writes its results below it.
func (s *transcript) runAndRecord(text string) string {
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
		response := s.runStep(strings.Fields(line))
		if response != "" {
			fmt.Fprintf(&out, "  %s\n", response)
		}
		s.runFollowUps()
		s.claimAll()
		for _, change := range s.describeQueues() {
			if !slices.Contains(before, change) {
				fmt.Fprintf(&out, "  %s\n", change)
			}
		}
	}
	return out.String()
}

func (s *transcript) runStep(words []string) string {
	verb := words[0]
	name := words[1]
	rest := words[2:]
	switch verb {
	case "scope": // scope NAME [kind=..] [units=N] [limit=N] [pass_for=..]
		units, _ := strconv.Atoi(findOption(rest, "units", "1"))
		s.scopes[name] = s.addScopeOfKind(scope.Kind(findOption(rest, "kind", string(scope.Custom))), name, units)
		p := s.policies[s.scopes[name]]
		p.QueueLimit, _ = strconv.Atoi(findOption(rest, "limit", "0"))
		p.PassFor, _ = time.ParseDuration(findOption(rest, "pass_for", "0s"))
		s.policies[s.scopes[name]] = p
		return ""
	case "run": // run NAME SCOPE[+SCOPE] [mode=..] [wait=..] [waited=..] [lineage=..] [ordinal=N] [operation=rollback]
		return s.submitRun(name, rest)
	case "ends": // ends RUN [succeeded]
		for _, l := range s.leasesOfRun(name) {
			r := lease.ReleaseRequest{Ref: refOf(l), Why: lease.Released, Succeeded: slices.Contains(rest, "succeeded")}
			s.runActions(decide.Release(l.Scope, r))
		}
		return ""
	case "hands-on": // hands-on RUN to=RUN
		l := s.leasesOfRun(name)[0]
		to := s.runs[findOption(rest, "to", "")]
		a := s.runActions(decide.HandOn(l.Scope, lease.ReleaseRequest{Ref: refOf(l), Why: lease.Released}, to.ID))[0]
		return describeAnswer(a)
	case "cancel":
		w := s.runs[name]
		return describeAnswer(s.runActions(decide.Cancel(w.Scopes(), w.Session, "nonce-"+w.Session, w.ID))[0])
	case "pass": // pass DURATION
		d, _ := time.ParseDuration(name)
		s.now = s.now.Add(d)
		for id := range s.sessions {
			s.sendHeartbeats(id)
		}
		s.sweepDueScopes()
		return ""
	}
	return "what is " + verb + "?"
}

func findOption(words []string, name, otherwise string) string {
	for _, w := range words {
		if v, ok := strings.CutPrefix(w, name+"="); ok {
			return v
		}
	}
	return otherwise
}

func (s *transcript) submitRun(name string, rest []string) string {
	s.openSessions(name)
	var wanted []waitqueue.ScopeRequest
	mode := lease.Mode(findOption(rest, "mode", string(lease.ModeQueue)))
	for sc := range strings.SplitSeq(rest[0], "+") {
		units := 1
		if mode == lease.ModeAllowParallel {
			units = 0
		}
		wanted = append(wanted, waitqueue.ScopeRequest{Scope: s.scopes[sc], Units: units})
	}
	wait, _ := time.ParseDuration(findOption(rest, "wait", "1h"))
	operation := lease.Operation(findOption(rest, "operation", "deploy"))
	id, a := s.submitRequest(name, wait, func(w *waitqueue.Waiter) {
		w.Holder.ID = name
		w.Mode = mode
		w.Supersedable = !operation.Final()
		w.Lineage = findOption(rest, "lineage", "")
		w.Heir = slices.Contains(rest, "heir")
		w.Ordinal, _ = strconv.ParseUint(findOption(rest, "ordinal", "0"), 10, 64)
		if waited, err := time.ParseDuration(findOption(rest, "waited", "")); err == nil {
			w.AskedAt = s.now.Add(-waited)
		}
		w.Replaceable = mode == lease.ModeLatest && !operation.Final()
		s.copyPassFor(w)
		s.runs[name] = *w
	}, wanted...)
	if w, ok := s.waiters[id]; ok {
		s.runs[name] = w
	}
	if a.Code == lease.Acquired {
		return ""
	}
	return describeAnswer(a)
}

// claimAll is what every sidecar does as soon as it hears of a grant.
func (s *transcript) claimAll() {
	for _, l := range s.leases {
		if l.State == lease.Granted {
			s.claimLease(l)
		}
	}
}

func describeAnswer(a lease.Answer) string {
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

// leasesOfRun lists what a run holds.
func (s *transcript) leasesOfRun(name string) []lease.Lease {
	var out []lease.Lease
	for _, sc := range s.scopes {
		for _, l := range s.leasesOf(sc) {
			if l.Holder.ID == name {
				out = append(out, l)
			}
		}
	}
	return out
}

// describeQueues returns a line for each lease, and for each request that is parked or has left.
func (s *transcript) describeQueues() []string {
	var out []string
	for name, sc := range s.scopes {
		for _, l := range s.leasesOf(sc) {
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
