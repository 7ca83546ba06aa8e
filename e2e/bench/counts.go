package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"maps"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	// idleLength is long enough for the rarest background work, the health checks, to run once.
	idleLength = 10 * time.Second
	// samples is the number of single operations whose median is an exact count.
	samples = 25
	// settleLength is long enough for the work that operations defer: the report of delegated uses
	// with the next heartbeat, and the hash chain of the audit log.
	settleLength = 5 * time.Second
	// warmOperations fill the caches, and get a scope delegated.
	warmOperations = 30
)

// counts has what one operation adds to each counter, by the name of the counter.
type counts map[string]float64

// operation is what the counts are taken of.
type operation struct {
	name      string
	prepare   func(context.Context, *lab, *product) (*work, error)
	batchSize int
	targets   map[string]measure.Target // by the name of the counter
}

func allOperations() []operation {
	pairTargets := map[string]measure.Target{transactions: measure.AtMost(2), walBytes: measure.AtMost(6000)}
	return []operation{
		{name: "counts/pair", prepare: countedPairs(defaultScopes), batchSize: 300, targets: pairTargets},
		{name: "counts/delegated", prepare: countedPairs(delegatedScopes), batchSize: 1500},
		{name: "counts/write", prepare: countedWrites, batchSize: 500},
	}
}

func selectOperations(pattern *regexp.Regexp) []operation {
	return slices.DeleteFunc(allOperations(), func(o operation) bool { return !pattern.MatchString(o.name) })
}

func countedPairs(prefix string) func(context.Context, *lab, *product) (*work, error) {
	return func(_ context.Context, l *lab, p *product) (*work, error) {
		s, err := scope.Parse(prefix + l.newLockName())
		if err != nil {
			return nil, err
		}
		pair := func(ctx context.Context, _ int) (time.Duration, error) {
			return timeAcquire(ctx, p.clients[0], s, releaseAndWait)
		}
		return &work{do: pair}, nil
	}
}

func countedWrites(ctx context.Context, l *lab, p *product) (*work, error) {
	return fencedCalls(ctx, l, row{kind: changes, callers: 1}, p, providerName)
}

// countOperations returns the counts by the name of the operation. It has a lab of its own, so that
// its processes have ended before a turn is timed.
func countOperations(ctx context.Context, flags options, operations []operation) (_ map[string]counts, err error) {
	if len(operations) == 0 {
		return nil, nil
	}
	l, err := newLab(ctx, flags)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	c, err := startCounted(ctx, l)
	if err != nil {
		return nil, err
	}
	idle, err := measureBackground(ctx, c.counters, idleLength)
	if err != nil {
		return nil, err
	}
	t := tally{counters: c.counters, idle: idle, settle: settleLength}
	got := map[string]counts{}
	for _, o := range operations {
		log.Printf("counting %s", o.name)
		w, err := o.prepare(ctx, l, c.product)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o.name, err)
		}
		got[o.name], err = t.countWork(ctx, w, o.batchSize)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o.name, err)
		}
	}
	return got, nil
}

// tally takes the counts of operations.
type tally struct {
	counters []counter
	idle     background
	settle   time.Duration
}

// countWork does one operation after the other.
func (t tally) countWork(ctx context.Context, w *work, batchSize int) (counts, error) {
	done := 0
	repeat := func(times int) error {
		ctx, cancel := context.WithTimeout(ctx, waitTimeout)
		defer cancel()
		for range times {
			_, err := w.do(ctx, 0)
			if err != nil {
				return err
			}
			done++
		}
		return nil
	}
	got, err := t.countExact(ctx, repeat)
	if err != nil {
		return nil, err
	}
	means, err := t.countBatch(ctx, batchSize, repeat)
	if err != nil {
		return nil, err
	}
	maps.Copy(got, means)
	if w.finish != nil {
		err = w.finish(ctx, done)
	}
	return got, err
}

func (t tally) countExact(ctx context.Context, repeat func(times int) error) (counts, error) {
	err := repeat(warmOperations)
	if err != nil {
		return nil, err
	}
	got := counts{}
	for _, c := range t.counters {
		if !c.exact {
			continue
		}
		got[c.name], err = countSingles(ctx, c, repeat)
		if err != nil {
			return nil, err
		}
	}
	return got, nil
}

// countSingles reads a counter after each operation, and returns the median of its growth. That
// leaves out background work, which falls into few operations.
func countSingles(ctx context.Context, c counter, repeat func(times int) error) (float64, error) {
	last, err := c.read(ctx)
	if err != nil {
		return 0, err
	}
	var growths []float64
	for range samples {
		err := repeat(1)
		if err != nil {
			return 0, err
		}
		value, err := c.read(ctx)
		if err != nil {
			return 0, err
		}
		growths = append(growths, value-last)
		last = value
	}
	return measure.Median(growths), nil
}

// countBatch returns the mean growth of the counters that are not exact. It includes the work that
// the operations defer, and subtracts the background.
func (t tally) countBatch(ctx context.Context, size int, repeat func(times int) error) (counts, error) {
	time.Sleep(t.settle)
	growth, elapsed, err := measureGrowth(ctx, t.counters, func() error {
		err := repeat(size)
		time.Sleep(t.settle)
		return err
	})
	means := counts{}
	for name, total := range growth {
		own := total - t.idle.perRead[name] - t.idle.perSecond[name]*elapsed.Seconds()
		means[name] = math.Round(max(0, own/float64(size)))
	}
	return means, err
}

// background is how the counters grow without operations.
type background struct {
	perRead   counts // a program allocates to serve its metrics
	perSecond counts // heartbeats, sweeps and health checks
}

func measureBackground(ctx context.Context, counters []counter, length time.Duration) (background, error) {
	reads := map[string][]float64{}
	for range 5 {
		growth, _, err := measureGrowth(ctx, counters, func() error { return nil })
		if err != nil {
			return background{}, err
		}
		for name, total := range growth {
			reads[name] = append(reads[name], total)
		}
	}
	growth, elapsed, err := measureGrowth(ctx, counters, func() error {
		time.Sleep(length)
		return nil
	})
	if err != nil {
		return background{}, err
	}
	idle := background{perRead: counts{}, perSecond: counts{}}
	for name, total := range growth {
		idle.perRead[name] = measure.Median(reads[name])
		idle.perSecond[name] = (total - idle.perRead[name]) / elapsed.Seconds()
	}
	return idle, nil
}

// measureGrowth returns what was added to the counters that are not exact while do ran.
func measureGrowth(ctx context.Context, counters []counter, do func() error) (growth counts, elapsed time.Duration, err error) {
	before, err := readInexact(ctx, counters)
	if err != nil {
		return nil, 0, err
	}
	began := time.Now()
	err = do()
	if err != nil {
		return nil, 0, err
	}
	elapsed = time.Since(began)
	growth, err = readInexact(ctx, counters)
	for name := range growth {
		growth[name] -= before[name]
	}
	return growth, elapsed, err
}

func readInexact(ctx context.Context, counters []counter) (counts, error) {
	values := counts{}
	for _, c := range counters {
		if c.exact {
			continue
		}
		value, err := c.read(ctx)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", c.name, err)
		}
		values[c.name] = value
	}
	return values, nil
}

// The names of the counts, in the report and in the file of limits.
const (
	roundTrips           = "round trips"
	transactions         = "transactions"
	fsyncs               = "fsyncs"
	walBytes             = "bytes of WAL"
	sidecarAllocations   = "allocations of the sidecar"
	authorityAllocations = "allocations of the authority"
)

// counter is a number that grows with the work of the product.
type counter struct {
	name string
	read func(context.Context) (float64, error)
	// exact says that operations add the same whole number, unless background work falls into them.
	exact bool
}

// countedProduct is a product with one sidecar, and its counters.
type countedProduct struct {
	*product
	counters []counter
}

func startCounted(ctx context.Context, l *lab) (*countedProduct, error) {
	bin, syncLog, err := writeSyncTracers(l)
	if err != nil {
		return nil, err
	}
	s := stack{name: "counts", bin: bin, store: "postgres", sidecars: 1, rules: []any{delegationRule()}}
	// Both start by the clock, and would add WAL to whichever operation runs then.
	s.settings = map[string]string{"autovacuum": "off", "checkpoint_timeout": "1h"}
	p, err := s.startProduct(ctx, l)
	if err != nil {
		return nil, err
	}
	db, err := pgx.Connect(ctx, p.postgres.URL("postgres"))
	if err != nil {
		return nil, err
	}
	l.atClose(func() { db.Close(ctx) })
	return &countedProduct{
		product: p,
		counters: []counter{
			// Each request of a node that is not a heartbeat is one command.
			{name: roundTrips, exact: true, read: metricReader(p.authority.Ops, "forgeyard_engine_batch_commands_sum")},
			// Transaction ids would count subtransactions too, and pg_stat_database lags by up to a second.
			{name: transactions, exact: true, read: metricReader(p.authority.Ops, "forgeyard_engine_transaction_seconds_count")},
			{name: fsyncs, exact: true, read: syncReader(syncLog)},
			{name: walBytes, read: queryReader(db, "select (pg_current_wal_insert_lsn() - '0/0')::float8")},
			{name: sidecarAllocations, read: metricReader(p.sidecars[0].Ops, "go_memstats_mallocs_total")},
			{name: authorityAllocations, read: metricReader(p.authority.Ops, "go_memstats_mallocs_total")},
		},
	}, nil
}

func metricReader(ops, name string) func(context.Context) (float64, error) {
	return func(ctx context.Context) (float64, error) { return measure.Metric(ctx, ops, name, "") }
}

func queryReader(db *pgx.Conn, query string) func(context.Context) (float64, error) {
	return func(ctx context.Context) (value float64, err error) {
		err = db.QueryRow(ctx, query).Scan(&value)
		return value, err
	}
}

func syncReader(syncLog string) func(context.Context) (float64, error) {
	return func(context.Context) (float64, error) {
		text, err := os.ReadFile(syncLog)
		return float64(bytes.Count(text, []byte("sync("))), err
	}
}

// syncTracer runs a program under strace, which appends each fsync to a log. With -D the program keeps
// the process id of the script. Its arguments are strace, the log and the program.
const syncTracer = `#!/bin/sh
exec '%s' -D -f --seccomp-bpf -qq -e signal=none -e trace=fsync,fdatasync -A -o '%s' '%s' "$@"
`

// writeSyncTracers returns a folder with a syncTracer for each daemon, and their log.
func writeSyncTracers(l *lab) (bin, syncLog string, err error) {
	strace, err := exec.LookPath("strace")
	if err != nil {
		return "", "", fmt.Errorf("count fsyncs: install the package strace: %w", err)
	}
	bin, err = os.MkdirTemp(l.dir, "traced-")
	if err != nil {
		return "", "", err
	}
	syncLog = filepath.Join(bin, "syncs.log")
	for _, program := range []string{"forgeyard-authority", "forgeyard-sidecar"} {
		script := fmt.Appendf(nil, syncTracer, strace, syncLog, filepath.Join(l.bin, program))
		err := os.WriteFile(filepath.Join(bin, program), script, 0o700)
		if err != nil {
			return "", "", err
		}
	}
	return bin, syncLog, nil
}

// tolerance is the share by which a count that is not exact may grow.
const tolerance = 0.1

var (
	errAboveLimit = errors.New("is above its limit")
	errNoLimit    = errors.New("has no limit")
	errNotCounted = errors.New("is 0 for every operation")
)

// limitFor returns the limit for a count that was measured. Exact counts have no margin. The
// least margin of the others is for counts near 0, which consist of background work.
func limitFor(name string, count float64) float64 {
	switch name {
	case walBytes:
		return math.Ceil(count + max(tolerance*count, 100))
	case sidecarAllocations, authorityAllocations:
		return math.Ceil(count + max(tolerance*count, 20))
	}
	return count
}

// recordLimits measures the counts, and writes their limits to a file.
func recordLimits(ctx context.Context, o options, path string) error {
	got, err := countOperations(ctx, o, allOperations())
	if err != nil {
		return err
	}
	limits := map[string]counts{}
	for operation, measured := range got {
		limits[operation] = counts{}
		for name, count := range measured {
			limits[operation][name] = limitFor(name, count)
		}
	}
	printCountsBeside(os.Stdout, got, "limit", limits)
	err = compareCounts(got, limits)
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(limits, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(text, '\n'), 0o644)
}

// checkLimits measures the counts, and fails if one is above its limit in the file.
func checkLimits(ctx context.Context, o options, path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var limits map[string]counts
	err = json.Unmarshal(text, &limits)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	got, err := countOperations(ctx, o, allOperations())
	if err != nil {
		return err
	}
	printCountsBeside(os.Stdout, got, "limit", limits)
	err = compareCounts(got, limits)
	if err != nil {
		return fmt.Errorf("%w\nIf the change is intended, write %s again:\n  make bench-record", err, path)
	}
	return nil
}

// compareCounts also fails for a count that no operation has moved. A metric that was renamed
// reads as 0, and would pass every limit.
func compareCounts(got, limits map[string]counts) error {
	var failures []error
	sums := counts{}
	for _, operation := range sortedKeys(got) {
		for _, name := range sortedKeys(got[operation]) {
			count := got[operation][name]
			sums[name] += count
			limit, found := limits[operation][name]
			switch {
			case !found:
				failures = append(failures, fmt.Errorf("%s: %s: %w", operation, name, errNoLimit))
			case count > limit:
				failures = append(failures, fmt.Errorf("%s: %s: %v %w of %v", operation, name, count, errAboveLimit, limit))
			}
		}
	}
	for _, name := range sortedKeys(sums) {
		if sums[name] == 0 {
			failures = append(failures, fmt.Errorf("%s: %w; repair its counter in e2e/bench", name, errNotCounted))
		}
	}
	return errors.Join(failures...)
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
