package main

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestJudge_NeedsMoreRoundsOnOneSideThanChanceExplains(t *testing.T) {
	for _, c := range []struct {
		above, below, equal int
		want                verdict
	}{
		{above: 4, want: withinNoise},
		{above: fewestRounds, want: worse},
		{below: fewestRounds, want: better},
		{above: 4, below: 1, want: withinNoise},
		{equal: 10, want: withinNoise},
		{above: 8, below: 2, want: withinNoise},
		{above: 9, below: 1, want: worse},
		{above: 14, below: 6, want: withinNoise},
		{above: 15, below: 5, want: worse},
	} {
		ratios := slices.Repeat([]float64{1.1}, c.above)
		ratios = append(ratios, slices.Repeat([]float64{0.9}, c.below)...)
		ratios = append(ratios, slices.Repeat([]float64{1}, c.equal)...)
		require.Equal(t, c.want, comparedFigure{}.judgeRatios(ratios), "%+v", c)
	}
}

func TestPrintComparison_NamesTheTurnsThatAreWorse(t *testing.T) {
	rows := selectRows(allRows(), regexp.MustCompile("run/1/confined"), true)
	repeat := func(rate, p50 float64) []result {
		return slices.Repeat([]result{{rate: rate, p50: p50, costs: []cost{{"command", 100}}}}, fewestRounds)
	}
	ofOwn := results{"run/1/plain": repeat(10, 100), "run/1/confined": repeat(20, 50)}
	ofOther := results{"run/1/plain": repeat(20, 50), "run/1/confined": repeat(10, 100)}
	report := func(ofOwn results, rounds int) string {
		var out strings.Builder
		printComparison(&out, rows, ofOwn, ofOther, rounds)
		return out.String()
	}
	out := report(ofOwn, fewestRounds)
	require.Regexp(t, `run/1/plain +\| 100 +\| 50 +\| 0.50 \(0.50 to 0.50\) WORSE \| 2 \(2 to 2\) WORSE +\| 1 \(1 to 1\) +\|`, out)
	require.Regexp(t, `run/1/confined .* 2 \(2 to 2\) better .* 0.50 \(0.50 to 0.50\) better`, out)
	require.Contains(t, out, `-rows '^(run/1/plain)$'`)
	require.Contains(t, report(ofOther, fewestRounds), "No turn is worse")
	require.Contains(t, report(ofOther, fewestRounds-1), "needs at least 5 rounds")
}

func TestAlternateBuilds_ReversesTheOrderInEachRound(t *testing.T) {
	delays := map[string]time.Duration{"own": time.Millisecond, "other": 2 * time.Millisecond}
	var order []string
	prepare := func(_ context.Context, l *lab, _ row) (*work, error) {
		build := l.bin
		order = append(order, build)
		return &work{do: func(context.Context, int) (time.Duration, error) { return delays[build], nil }}, nil
	}
	own := &lab{options: options{bin: "own", rounds: 3}}
	other := &lab{options: options{bin: "other", rounds: 3}}
	rows := []row{{kind: pairs, callers: 1, contenders: []contender{{name: "free", prepare: prepare}}}}
	ofOwn, ofOther, err := alternateBuilds(t.Context(), own, other, rows)
	require.NoError(t, err)
	require.Equal(t, []string{"own", "other", "other", "own", "own", "other"}, order)
	require.Equal(t, []float64{0.5, 0.5, 0.5}, ratiosByRound(ofOwn["pairs/1/free"], ofOther["pairs/1/free"], p50))
}

func TestKeepTurnsOfForgeyard_LeavesOutOtherSystems(t *testing.T) {
	otherSystem := regexp.MustCompile("/(etcd|redis|nginx|direct)")
	var want, got []string
	for _, r := range allRows() {
		for _, c := range r.contenders {
			if !otherSystem.MatchString(r.turnName(c.name)) {
				want = append(want, r.turnName(c.name))
			}
		}
	}
	for _, r := range keepTurnsOfForgeyard(allRows()) {
		for _, c := range r.contenders {
			got = append(got, r.turnName(c.name))
		}
	}
	require.Equal(t, want, got)
}

func TestValidate_RejectsOtherWithAnotherMode(t *testing.T) {
	o := options{rounds: 1, seconds: 1, store: "sqlite", other: "old"}
	require.NoError(t, o.validate())
	o.shards = true
	require.ErrorContains(t, o.validate(), "-other")
}
