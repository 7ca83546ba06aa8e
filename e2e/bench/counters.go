package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/e2e/measure"
)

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
	return &countedProduct{product: p, counters: []counter{
		// Each request of a node that is not a heartbeat is one command.
		{name: roundTrips, exact: true, read: metricReader(p.authority.Ops, "forgeyard_engine_batch_commands_sum")},
		// Transaction ids would count subtransactions too, and pg_stat_database lags by up to a second.
		{name: transactions, exact: true, read: metricReader(p.authority.Ops, "forgeyard_engine_transaction_seconds_count")},
		{name: fsyncs, exact: true, read: syncReader(syncLog)},
		{name: walBytes, read: queryReader(db, "select (pg_current_wal_insert_lsn() - '0/0')::float8")},
		{name: sidecarAllocations, read: metricReader(p.sidecars[0].Ops, "go_memstats_mallocs_total")},
		{name: authorityAllocations, read: metricReader(p.authority.Ops, "go_memstats_mallocs_total")},
	}}, nil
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
