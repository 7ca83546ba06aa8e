package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/e2e/measure"
)

// figure is one number of a result.
type figure func(result) float64

func rate(r result) float64 { return r.rate }
func p50(r result) float64  { return r.p50 }
func p99(r result) float64  { return r.p99 }

func slowestDuration(r result) float64 { return r.slowest }

// authorityLoad is the CPU time of the authority and its database, in percent of a core.
func authorityLoad(r result) float64 {
	var micros float64
	for _, c := range r.costs {
		if c.name == "authority" || c.name == "postgres" {
			micros += c.micros
		}
	}
	return 100 * r.rate * micros / 1e6
}

func median(rounds []result, f figure) float64 { return measure.Median(valuesByRound(rounds, f)) }

func valuesByRound(rounds []result, f figure) (each []float64) {
	for _, r := range rounds {
		each = append(each, f(r))
	}
	return each
}

func ratiosByRound(rounds, others []result, f figure) (each []float64) {
	for i := range others {
		each = append(each, f(rounds[i])/f(others[i]))
	}
	return each
}

func differencesByRound(rounds, others []result, f figure) (each []float64) {
	for i := range others {
		each = append(each, f(rounds[i])-f(others[i]))
	}
	return each
}

// formatMedianAndRange prints the median of the rounds with their range, such as "0.37 (0.29 to 0.41)".
func formatMedianAndRange(each []float64) string {
	middle := measure.Number(measure.Median(each))
	if len(each) < 2 {
		return middle
	}
	return fmt.Sprintf("%s (%s to %s)", middle, measure.Number(slices.Min(each)), measure.Number(slices.Max(each)))
}

// formatCells returns the measured value, the target, and whether the median of the rounds meets it.
func (g goal) formatCells(rounds, ofPeer []result) []string {
	each := g.compute(rounds, ofPeer)
	cells := g.target.Cells(measure.Median(each))
	cells[0] = formatMedianAndRange(each)
	return cells
}

func printSetting(w io.Writer, l *lab, load float64) {
	fmt.Fprintf(w, "Medians of %d rounds of %v s, with their range in brackets. Store %s. %s. Load average %.1f at the start.\n\n",
		l.rounds, l.seconds, l.store, strings.Join(append([]string{describeMachine()}, slices.Sorted(slices.Values(l.versions))...), ", "), load)
}

// printTargets prints the goals, and the counts that have a target. A goal is left out if its peer was not selected.
func printTargets(w io.Writer, rows []row, got results, counted map[string]counts) {
	var lines [][]string
	for _, o := range allOperations() {
		for _, name := range sortedKeys(counted[o.name]) {
			target, found := o.targets[name]
			if found {
				lines = append(lines, append([]string{o.name, name}, target.Cells(counted[o.name][name])...))
			}
		}
	}
	for _, r := range rows {
		for _, c := range r.contenders {
			name := r.turnName(c.name)
			for _, g := range c.goals {
				ofPeer := got[r.turnName(g.peer)]
				if g.peer == "" || len(ofPeer) > 0 {
					lines = append(lines, append([]string{name, g.text}, g.formatCells(got[name], ofPeer)...))
				}
			}
		}
	}
	if len(lines) > 0 {
		measure.Table(w, []string{"turn", "figure", "measured", "target", "met"}, lines)
	}
}

func printCounts(w io.Writer, counted map[string]counts) {
	names := []string{roundTrips, transactions, fsyncs, walBytes, sidecarAllocations, authorityAllocations}
	var lines [][]string
	for _, operation := range sortedKeys(counted) {
		line := []string{operation}
		for _, name := range names {
			line = append(line, measure.Number(counted[operation][name]))
		}
		lines = append(lines, line)
	}
	if len(lines) > 0 {
		measure.Table(w, append([]string{"operation"}, names...), lines)
	}
}

// printCountsBeside prints each count beside another value for it, whose column has this title.
func printCountsBeside(w io.Writer, counted map[string]counts, title string, others map[string]counts) {
	var lines [][]string
	for _, operation := range sortedKeys(counted) {
		for _, name := range sortedKeys(counted[operation]) {
			count, other := counted[operation][name], others[operation][name]
			lines = append(lines, []string{operation, name, measure.Number(count), measure.Number(other)})
		}
	}
	if len(lines) > 0 {
		measure.Table(w, []string{"operation", "count", "measured", title}, lines)
	}
}

func printTurns(w io.Writer, rows []row, got results) {
	var lines [][]string
	for _, r := range rows {
		for _, c := range r.contenders {
			rounds, peer := got[r.turnName(c.name)], got[r.turnName(r.peer)]
			plain := func(f figure) string { return measure.Number(median(rounds, f)) }
			compared := func(f figure) string {
				switch {
				case len(peer) == 0:
					return ""
				case c.name == r.peer:
					return "1"
				}
				return formatMedianAndRange(ratiosByRound(rounds, peer, f))
			}
			var costs []string
			for i, role := range rounds[0].costs {
				costs = append(costs, role.name+" "+plain(func(r result) float64 { return r.costs[i].micros }))
			}
			lines = append(lines, []string{
				r.turnName(c.name), plain(rate), compared(rate), plain(p50), plain(p99), plain(slowestDuration),
				plain(result.totalMicros), compared(result.totalMicros), strings.Join(costs, ", "),
			})
		}
	}
	if len(lines) > 0 {
		head := []string{"turn", "a second", "ratio", "p50 ms", "p99 ms", "slowest ms", "processor µs", "ratio", "µs of each process"}
		measure.Table(w, head, lines)
	}
}

// printPeaks prints the peak memory of the turns that measure it.
func printPeaks(w io.Writer, rows []row, got results) {
	var lines [][]string
	for _, r := range rows {
		for _, c := range r.contenders {
			name := r.turnName(c.name)
			for i, role := range got[name][0].peaks {
				megabytes := median(got[name], func(r result) float64 { return r.peaks[i].bytes / 1e6 })
				lines = append(lines, []string{name, role.name, measure.Number(megabytes)})
			}
		}
	}
	if len(lines) > 0 {
		measure.Table(w, []string{"turn", "processes", "peak memory MB"}, lines)
	}
}
