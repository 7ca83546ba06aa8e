package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/e2e/measure"
)

// This file compares the programs of -bin with those of -other.

const (
	// maxChance is how often noise alone may make a figure look worse.
	maxChance = 0.05
	// fewestRounds is the number of rounds from which a verdict can reach maxChance.
	fewestRounds = 5
)

// verdict says how a figure of -bin differs from that of -other. It is empty if noise can explain the difference.
type verdict string

const (
	withinNoise verdict = ""
	better      verdict = "better"
	worse       verdict = "WORSE"
)

// comparedFigure is a column of the comparison.
type comparedFigure struct {
	name         string
	read         figure
	isMoreBetter bool
}

func listComparedFigures() []comparedFigure {
	return []comparedFigure{
		{name: "operations a second", read: rate, isMoreBetter: true},
		{name: "p50", read: p50},
		{name: "CPU time", read: result.totalMicros},
	}
}

// compareBuilds measures what the pattern selects with both builds, and prints the report.
func compareBuilds(ctx context.Context, own *lab, pattern *regexp.Regexp) (err error) {
	rows := keepTurnsOfForgeyard(selectRows(allRows(), pattern, own.peers))
	operations := selectOperations(pattern)
	if len(rows) == 0 && len(operations) == 0 {
		return fmt.Errorf("-rows %q: matches no turn of Forgeyard; names look like pairs/16/free", own.rows)
	}
	otherOptions := own.options
	otherOptions.bin = own.other
	other, err := newLab(ctx, otherOptions)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, other.close()) }()
	own.omitsDelegation = !needsDelegation(rows)
	other.omitsDelegation = own.omitsDelegation

	before := loadAverage()
	ownCounts, err := countOperations(ctx, own.options, operations)
	if err != nil {
		return err
	}
	otherCounts, err := countOperations(ctx, other.options, operations)
	if err != nil {
		return err
	}
	ofOwn, ofOther, err := alternateBuilds(ctx, own, other, rows)
	if err != nil {
		return err
	}
	printSetting(os.Stdout, own, before)
	fmt.Printf("The programs in %s, with those in %s = 1.\n", own.bin, other.bin)
	printCountsBeside(os.Stdout, ownCounts, "other", otherCounts)
	printComparison(os.Stdout, rows, ofOwn, ofOther, own.rounds)
	return nil
}

// keepTurnsOfForgeyard leaves out the turns that are the same for both builds.
func keepTurnsOfForgeyard(rows []row) (kept []row) {
	for _, r := range rows {
		r.contenders = slices.DeleteFunc(slices.Clone(r.contenders), func(c contender) bool { return c.isWithoutForgeyard })
		if len(r.contenders) > 0 {
			kept = append(kept, r)
		}
	}
	return kept
}

// alternateBuilds gives each contender a turn with one build, and right after it a turn with the other. So a change
// of the machine's speed hits both alike. Every second round has the opposite order.
func alternateBuilds(ctx context.Context, own, other *lab, rows []row) (ofOwn, ofOther results, _ error) {
	got := map[*lab]results{own: {}, other: {}}
	order := []*lab{own, other}
	for round := range own.rounds {
		for _, r := range rows {
			for _, c := range r.contenders {
				for _, l := range order {
					if err := l.recordTurn(ctx, round, r, c, got[l]); err != nil {
						return nil, nil, fmt.Errorf("programs in %s: %w", l.bin, err)
					}
				}
			}
		}
		slices.Reverse(order)
	}
	return got[own], got[other], nil
}

// judgeRatios applies the sign test to the ratios of the rounds. It ignores their size, so one disturbed turn weighs no
// more than any other.
func (f comparedFigure) judgeRatios(ratios []float64) verdict {
	var betterRounds, worseRounds int
	for _, ratio := range ratios {
		switch {
		case ratio == 1:
		case f.isMoreBetter == (ratio > 1):
			betterRounds++
		default:
			worseRounds++
		}
	}
	switch {
	case computeChanceOfHeads(worseRounds, len(ratios)) <= maxChance:
		return worse
	case computeChanceOfHeads(betterRounds, len(ratios)) <= maxChance:
		return better
	}
	return withinNoise
}

// computeChanceOfHeads returns the probability that a fair coin shows at least so many heads.
func computeChanceOfHeads(heads, tosses int) (chance float64) {
	exactly := math.Pow(0.5, float64(tosses))
	for n := tosses; n >= heads; n-- {
		chance += exactly
		exactly *= float64(n) / float64(tosses-n+1)
	}
	return chance
}

func printComparison(w io.Writer, rows []row, ofOwn, ofOther results, rounds int) {
	if len(rows) == 0 {
		return
	}
	head := []string{"turn", "p50 ms", "other"}
	for _, f := range listComparedFigures() {
		head = append(head, f.name)
	}
	var lines [][]string
	var worseTurns []string
	for _, r := range rows {
		for _, c := range r.contenders {
			name := r.turnName(c.name)
			cells, isWorse := compareTurn(ofOwn[name], ofOther[name])
			lines = append(lines, append([]string{name}, cells...))
			if isWorse {
				worseTurns = append(worseTurns, name)
			}
		}
	}
	measure.Table(w, head, lines)
	printConclusion(w, worseTurns, rounds)
}

func compareTurn(own, other []result) (cells []string, isWorse bool) {
	cells = []string{measure.Number(median(own, p50)), measure.Number(median(other, p50))}
	for _, f := range listComparedFigures() {
		ratios := ratiosByRound(own, other, f.read)
		v := f.judgeRatios(ratios)
		cells = append(cells, strings.TrimSpace(formatMedianAndRange(ratios)+" "+string(v)))
		if v == worse {
			isWorse = true
		}
	}
	return cells, isWorse
}

func printConclusion(w io.Writer, worseTurns []string, rounds int) {
	switch {
	case rounds < fewestRounds:
		fmt.Fprintf(w, "\nA verdict needs at least %d rounds.\n", fewestRounds)
	case len(worseTurns) == 0:
		fmt.Fprintln(w, "\nNo turn is worse beyond its noise.")
	default:
		fmt.Fprintf(w, "\nNoise alone marks up to %.0f %% of the figures as %s. To measure the marked turns again, use:\n", 100*maxChance, worse)
		fmt.Fprintf(w, "-peers=false -rounds %d -rows '^(%s)$'\n", 2*rounds, strings.Join(worseTurns, "|"))
	}
}
