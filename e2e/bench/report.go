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

func median(rounds []result, f figure) float64 {
	var values []float64
	for _, r := range rounds {
		values = append(values, f(r))
	}
	return measure.Median(values)
}

// ratio divides round by round, and returns the median.
func ratio(rounds, others []result, f figure) float64 {
	return measure.Median(ratios(rounds, others, f))
}

func ratios(rounds, others []result, f figure) (each []float64) {
	for i := range others {
		each = append(each, f(rounds[i])/f(others[i]))
	}
	return each
}

// differenceToPeer subtracts round by round, and returns the median.
func differenceToPeer(rounds, others []result, f figure) float64 {
	var each []float64
	for i := range others {
		each = append(each, f(rounds[i])-f(others[i]))
	}
	return measure.Median(each)
}

func printSetting(w io.Writer, l *lab, load float64) {
	fmt.Fprintf(w, "Medians of %d rounds of %v s, store %s. %s. Load average %.1f at the start.\n\n",
		l.rounds, l.seconds, l.store, strings.Join(append([]string{describeMachine()}, slices.Sorted(slices.Values(l.versions))...), ", "), load)
}

// printTargets prints each figure that has a target. A ratio is left out if the peer was not selected.
func printTargets(w io.Writer, rows []row, got results) {
	var lines [][]string
	for _, r := range rows {
		for _, c := range r.contenders {
			name, t := r.turnName(c.name), c.targets
			compare := func(what string, f figure, target measure.Target) {
				if others := got[r.turnName(r.peer)]; target != (measure.Target{}) && len(others) > 0 {
					lines = append(lines, append([]string{name, what + ", " + r.peer + " = 1"}, target.Cells(ratio(got[name], others, f))...))
				}
			}
			compare("operations a second", rate, t.rate)
			compare("duration", p50, t.duration)
			if others := got[r.turnName(r.peer)]; t.added != (measure.Target{}) && len(others) > 0 {
				added := differenceToPeer(got[name], others, p50)
				lines = append(lines, append([]string{name, "ms more than " + r.peer}, t.added.Cells(added)...))
			}
		}
	}
	if len(lines) > 0 {
		measure.Table(w, []string{"turn", "figure", "measured", "target", "met"}, lines)
	}
}

// printTurns prints all figures of all turns.
func printTurns(w io.Writer, rows []row, got results) {
	var lines [][]string
	for _, r := range rows {
		for _, c := range r.contenders {
			rounds, peer := got[r.turnName(c.name)], got[r.turnName(r.peer)]
			plain := func(f figure) string { return measure.Number(median(rounds, f)) }
			compared := func(f figure) string {
				if len(peer) == 0 {
					return ""
				}
				return measure.Number(ratio(rounds, peer, f))
			}
			var costs []string
			for i, role := range rounds[0].costs {
				costs = append(costs, role.name+" "+plain(func(r result) float64 { return r.costs[i].micros }))
			}
			lines = append(lines, []string{
				r.turnName(c.name), plain(rate), compared(rate), plain(p50), plain(p99), plain(result.total), compared(result.total), strings.Join(costs, ", "),
			})
		}
	}
	measure.Table(w, []string{"turn", "a second", "ratio", "p50 ms", "p99 ms", "processor µs", "ratio", "µs of each process"}, lines)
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
