package effect_test

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/effect"
)

var update = flag.Bool("update", false, "write the golden file anew")

const (
	lifetime = 24 * time.Hour
	window   = time.Minute
)

var began = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

// effectCase is an effect as far as its own record tells.
type effectCase struct {
	name   string
	effect effect.Effect
}

func effectCases() []effectCase {
	ended := began.Add(10 * time.Second)
	of := func(s effect.State) effect.Effect {
		return effect.Effect{ID: "01J", State: s, StartedAt: began, SettledAt: ended}
	}
	refused := of(effect.Failed)
	happened := of(effect.Reconciled)
	not := of(effect.Reconciled)
	refused.Status = 409
	happened.Observed = effect.Succeeded
	not.Observed = effect.Failed
	return []effectCase{
		{"planned", of(effect.Planned)}, {"started", of(effect.Started)}, {"succeeded", of(effect.Succeeded)},
		{"failed, never begun", of(effect.Failed)}, {"failed, refused by the provider", refused},
		{"reconciled, had happened", happened}, {"reconciled, had not happened", not}, {"unknown", of(effect.Unknown)},
	}
}

func unknown() effect.Effect { return effectCases()[7].effect }

func classes() []effect.Safety {
	return []effect.Safety{effect.Idempotent, effect.ProviderIdempotent, effect.InspectBeforeRetry, effect.ManualOnly}
}

// probeCase is a probe, and when it was made.
type probeCase struct {
	name  string
	probe effect.Probe
}

func probeCases() []probeCase {
	early, late := began.Add(10*time.Second+window/2), began.Add(10*time.Second+window)
	return []probeCase{
		{"no probe", effect.Probe{}}, {"applied, same digest", effect.Probe{Seen: effect.Applied, Asked: early}},
		{"absent, inside the window", effect.Probe{Seen: effect.Absent, Asked: early}},
		{"absent, after the window", effect.Probe{Seen: effect.Absent, Asked: late}},
		{"something else", effect.Probe{Seen: effect.Differs, Asked: late}}, {"unclear", effect.Probe{Seen: effect.Unclear, Asked: late}},
	}
}

func terms(s effect.Safety) effect.Terms {
	return effect.Terms{Safety: s, KeyLifetime: lifetime, Window: window}
}

// TestI7_TheTableOfRepeats walks every class, state, age and sight, and holds
// the result against a file for users to read.
func TestI7_TheTableOfRepeats(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	b.WriteString("May this effect be attempted again? Written by TestI7_TheTableOfRepeats.\n\nWhatever the class, the age and the probe:\n\n")
	b.WriteString("| state | next | why |\n|---|---|---|\n")
	for _, s := range effectCases()[:7] {
		first := effect.Again(s.effect, terms(effect.Idempotent), effect.Probe{}, began)
		for _, class := range classes() {
			for _, l := range probeCases() {
				for _, age := range []time.Duration{time.Hour, 2 * lifetime} {
					require.Equal(t, first, effect.Again(s.effect, terms(class), l.probe, began.Add(age)), "%s %s %s", s.name, class, l.name)
				}
			}
		}
		fmt.Fprintf(&b, "| %s | %s | %s |\n", s.name, first.Next, first.Why)
	}
	b.WriteString("\nUnknown, by what a probe has seen. `=` is what the probe settles the effect as.\n\n| class |")
	for _, l := range probeCases() {
		b.WriteString(" " + l.name + " |")
	}
	b.WriteString("\n|---|" + strings.Repeat("---|", len(probeCases())) + "\n")
	for _, row := range []struct {
		name  string
		class effect.Safety
		age   time.Duration
	}{
		{"idempotent", effect.Idempotent, 2 * lifetime}, {"provider-idempotent, key alive", effect.ProviderIdempotent, time.Hour},
		{"provider-idempotent, key too old", effect.ProviderIdempotent, lifetime - lifetime/10},
		{"inspect-before-retry", effect.InspectBeforeRetry, time.Hour}, {"manual-only", effect.ManualOnly, time.Hour},
	} {
		b.WriteString("| " + row.name + " |")
		for _, l := range probeCases() {
			r := effect.Again(unknown(), terms(row.class), l.probe, began.Add(row.age))
			b.WriteString(" " + string(r.Next))
			if r.Settle != "" {
				b.WriteString(" = " + string(r.Settle))
			}
			b.WriteString(" |")
		}
		b.WriteString("\n")
	}
	golden(t, "testdata/again.md", b.String())
}

func golden(t *testing.T, file, got string) {
	t.Helper()
	if *update {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(want), got, "run the test with -update and read the difference")
}

// drawn is any effect, any terms, any probe, any time, clocks that jump
// included.
type drawn struct {
	effect effect.Effect
	terms  effect.Terms
	probe  effect.Probe
	now    time.Time
}

func draw(t *rapid.T) drawn {
	span := func(name string) time.Duration {
		return time.Duration(rapid.Int64Range(-3600, 3*86400).Draw(t, name)) * time.Second
	}
	e := rapid.SampledFrom(effectCases()).Draw(t, "standing").effect
	e.SettledAt = began.Add(span("ended"))
	return drawn{
		effect: e,
		terms: effect.Terms{
			Safety:      rapid.SampledFrom(append(classes(), "", "typo")).Draw(t, "class"),
			KeyLifetime: max(0, span("lifetime")),
			Window:      max(0, span("window")),
		},
		probe: effect.Probe{Seen: rapid.SampledFrom(probeCases()).Draw(t, "look").probe.Seen, Asked: began.Add(span("asked"))},
		now:   began.Add(span("now")),
	}
}

// Field case FC-70: A look at a lagging replica found nothing, and that was taken as proof (agentguard 540).
// Here: Within the propagation window of the provider, "not found" proves nothing.
func TestFC70_ANegativeProbeInsideTheWindowProvesNothing(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		d := draw(t)
		d.effect.State, d.probe.Seen = effect.Unknown, effect.Absent
		got := effect.Again(d.effect, d.terms, d.probe, d.now)
		after := d.probe.Asked.Sub(d.effect.SettledAt)
		if after < 0 || after < d.terms.Window {
			require.Equal(t, effect.Again(d.effect, d.terms, effect.Probe{}, d.now), got, "as if nobody had looked")
			require.Empty(t, got.Settle)
		}
	})
}

// A response of 202 says that the work goes on, whatever the window.
func TestFC70_WhatWasAcceptedIsNeverAbsent(t *testing.T) {
	t.Parallel()
	e := unknown()
	e.Status = 202
	late := effect.Probe{Seen: effect.Absent, Asked: began.Add(lifetime)}
	for _, class := range classes() {
		require.Equal(t, effect.Again(e, terms(class), effect.Probe{}, began), effect.Again(e, terms(class), late, began), "%s", class)
	}
}

// Field case FC-62: A publish succeeded, and the tool's own retry then reported a failure
// (https://github.com/npm/cli/issues/6693). A timeout was reported as success
// (https://github.com/rust-lang/cargo/issues/11616).
// Here: An ambiguous result is unknown. Only proof settles it, such as the version and the digest at the provider.
func TestFC62_OnlyProofSettlesAnUnknownEffect(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		d := draw(t)
		got := effect.Again(d.effect, d.terms, d.probe, d.now)
		require.NotEmpty(t, got.Next)
		require.NotEmpty(t, got.Why)
		switch got.Settle {
		case effect.Succeeded:
			require.Equal(t, effect.Applied, d.probe.Seen)
			require.Equal(t, effect.Stands, got.Next, "what was done is never done again")
		case effect.Failed:
			require.Equal(t, effect.Absent, d.probe.Seen)
			require.Equal(t, effect.Anew, got.Next, "the key is free")
		default:
			require.Empty(t, got.Settle)
		}
		if got.Settle != "" || got.Next == effect.Repeat {
			require.Equal(t, effect.Unknown, d.effect.State)
			require.Contains(t, classes()[:3], d.terms.Safety, "nobody but a person decides about the others")
		}
	})
}

// boldness orders responses about an Unknown effect that no probe has proved.
func boldness(n effect.Next) int {
	return map[effect.Next]int{effect.Ask: 0, effect.Inspect: 1, effect.Repeat: 2}[n]
}

func TestFC69_AnOldKeyProtectsNothing(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		d := draw(t)
		d.effect.State, d.probe = effect.Unknown, effect.Probe{}
		got := effect.Again(d.effect, d.terms, d.probe, d.now)
		later := effect.Again(d.effect, d.terms, d.probe, d.now.Add(time.Duration(rapid.Int64Range(0, 1e15).Draw(t, "later"))))
		if !d.now.Before(began) {
			require.LessOrEqual(t, boldness(later.Next), boldness(got.Next), "time makes nothing safer")
		}
		if age := d.now.Sub(began); d.terms.Safety == effect.ProviderIdempotent && (age < 0 || age >= d.terms.KeyLifetime) {
			require.Equal(t, effect.Inspect, got.Next)
		}
	})
}

func TestASaferClassNeverAllowsLess(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		d := draw(t)
		d.effect.State, d.probe = effect.Unknown, effect.Probe{}
		last := 2
		for _, class := range classes() {
			d.terms.Safety = class
			now := boldness(effect.Again(d.effect, d.terms, d.probe, d.now).Next)
			require.LessOrEqual(t, now, last, "%s", class)
			last = now
		}
	})
}

// Field case FC-69: The token for the provider was derived from the time of day and changed with a retry
// (https://github.com/go-to-k/cdkd/issues/2090).
// Here: The token is a function of the effect's id, which is stored before the call is sent.
func TestFC69_ATokenIsAFunctionOfTheEffect(t *testing.T) {
	t.Parallel()
	const id = "01JEXAMPLE0000000000000000"
	require.Equal(t, "0228e3bc", effect.Token(id, 255)[:8], "the same in every version, since a restart may bring a new one")
	require.Len(t, effect.Token(id, 255), effect.TokenLength)
	require.Equal(t, strings.ReplaceAll(effect.Token(id, 36), "-", ""), effect.Token(id, 35))
	require.Len(t, effect.Token(id, 32), effect.ShortestToken)
	require.NotEqual(t, effect.Token(id, 36), effect.Token(id+"1", 36))
}
