package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/e2e/measure"
)

const (
	warmUp = 200 * time.Millisecond
	// fewestOperations keeps a turn going on a machine that was frozen for most of it.
	fewestOperations = 10
)

// work is what a contender has prepared for one turn.
type work struct {
	// do is one operation. It returns the delay that the row reports.
	do func(ctx context.Context, caller int) (time.Duration, error)
	// warm replaces do during the warm-up. It is optional.
	warm func(ctx context.Context, caller int) (time.Duration, error)
	// finish checks the outcome of so many operations, and frees what the turn has used. It is optional.
	finish func(ctx context.Context, operations int) error
	// meters are the processes that do the work, beside this one.
	meters []meter
	// peaks reads the peak memory of processes, after the last operation. It is optional.
	peaks func() ([]peak, error)
	// slow says that an operation takes seconds, so that one is enough for a turn.
	slow bool
	// shortest is the least length of a turn, whatever the flags say. It is optional.
	shortest time.Duration
}

// meter reads the processor time of the processes that have one role.
type meter struct {
	name string
	read func() (time.Duration, error)
	ops  []string // addresses that serve profiles
}

// newProcessMeter returns a meter for processes and all their descendants.
func newProcessMeter(name string, pids ...int) meter {
	return meter{
		name: name,
		read: func() (sum time.Duration, err error) {
			for _, pid := range pids {
				t, err := measure.TreeTime(pid)
				if err != nil {
					return 0, fmt.Errorf("%s: %w", name, err)
				}
				sum += t
			}
			return sum, nil
		},
	}
}

// result is what one turn measured.
type result struct {
	rate        float64 // operations in a second
	p50, p99    float64 // milliseconds
	slowest     float64 // milliseconds
	costs       []cost
	peaks       []peak
	disturbance string // why the figures are doubtful; empty on a quiet machine
}

// cost is the processor time of one role for one operation.
type cost struct {
	name   string
	micros float64
}

// peak is the most resident memory that the processes of one role have had in a turn.
type peak struct {
	name  string
	bytes float64
}

func (r result) totalMicros() (micros float64) {
	for _, c := range r.costs {
		micros += c.micros
	}
	return micros
}

// runTurn lets one contender do the work of a row. The result has a disturbance also after an error.
func (l *lab) runTurn(ctx context.Context, r row, c contender) (res result, err error) {
	l.turns++
	name, frozen := r.turnName(c.name), watchForFreeze()
	defer func() {
		if pause := frozen(); pause != "" {
			res.disturbance = pause
		}
		if err != nil {
			err = fmt.Errorf("%s: %w", name, err)
		}
	}()
	ctx, end := context.WithCancel(ctx) // it ends the connections and sessions of the turn
	defer end()
	w, err := c.prepare(ctx, l, r)
	if err != nil {
		return res, err
	}
	return w.measure(ctx, r.callers, max(l.turnLength(), w.shortest), func() (func() error, error) { return l.startProfiles(ctx, name, w.meters) })
}

// measure warms up, repeats the operation for the given time, and checks the outcome. It calls
// profile when the measured part begins, and the function that profile returns when it has ended.
func (w *work) measure(ctx context.Context, callers int, length time.Duration, profile func() (func() error, error)) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, length+waitTimeout)
	defer cancel()
	warm := w.warm
	if warm == nil {
		warm = w.do
	}
	first, err := w.repeatFor(ctx, callers, min(warmUp, length), warm)
	if err != nil {
		return result{}, err
	}
	stopProfile, err := profile()
	if err != nil {
		return result{}, err
	}
	res, operations, err := w.runWithMeters(ctx, callers, length)
	profileErr := stopProfile()
	if err == nil {
		err = profileErr
	}
	if err == nil && w.peaks != nil {
		res.peaks, err = w.peaks()
	}
	if err == nil && w.finish != nil {
		err = w.finish(ctx, len(first)+operations)
	}
	return res, err
}

func (w *work) runWithMeters(ctx context.Context, callers int, length time.Duration) (res result, operations int, err error) {
	self := meter{name: "client", read: func() (time.Duration, error) { return measure.ProcessorTime(os.Getpid()) }}
	meters := append([]meter{self}, w.meters...)
	before, err := readAll(meters)
	if err != nil {
		return res, 0, err
	}
	others, began := watchOtherWork(), time.Now()
	delays, failure := w.repeatFor(ctx, callers, length, w.do)
	elapsed := time.Since(began)
	after, err := readAll(meters)
	if err != nil {
		return res, 0, err
	}
	var used time.Duration
	for i, m := range meters {
		used += after[i] - before[i]
		res.costs = append(res.costs, cost{m.name, 1e6 * (after[i] - before[i]).Seconds() / float64(len(delays))})
	}
	res.disturbance = others(used)
	res.rate = float64(len(delays)) / elapsed.Seconds()
	res.p50, res.p99 = 1e3*measure.Percentile(delays, 50).Seconds(), 1e3*measure.Percentile(delays, 99).Seconds()
	res.slowest = 1e3 * measure.Percentile(delays, 100).Seconds()
	return res, len(delays), failure
}

func readAll(meters []meter) (times []time.Duration, err error) {
	times = make([]time.Duration, len(meters))
	for i, m := range meters {
		times[i], err = m.read()
		if err != nil {
			return nil, err
		}
	}
	return times, nil
}

// repeatFor lets each caller do one operation after the other, and returns their delays. Operations that
// have begun in time are completed. The first error ends all callers.
func (w *work) repeatFor(ctx context.Context, callers int, length time.Duration, do func(context.Context, int) (time.Duration, error)) ([]time.Duration, error) {
	fewest := fewestOperations
	if w.slow {
		fewest = 1
	}
	group, ctx := errgroup.WithContext(ctx)
	delays, end := make([][]time.Duration, callers), time.Now().Add(length)
	for caller := range callers {
		group.Go(func() error {
			for time.Now().Before(end) || len(delays[caller])*callers < fewest {
				delay, err := do(ctx, caller)
				if err != nil {
					return err
				}
				delays[caller] = append(delays[caller], delay)
			}
			return nil
		})
	}
	err := group.Wait()
	return slices.Concat(delays...), err
}

// timeOperation makes an operation whose delay is its own duration.
func timeOperation(do func(ctx context.Context, caller int) error) func(context.Context, int) (time.Duration, error) {
	return func(ctx context.Context, caller int) (time.Duration, error) {
		began := time.Now()
		err := do(ctx, caller)
		return time.Since(began), err
	}
}
