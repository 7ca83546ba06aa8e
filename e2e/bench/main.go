package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"regexp"
	"syscall"
	"time"
)

// options are the flags of the program.
type options struct {
	rows     string
	peers    bool
	rounds   int
	seconds  float64
	store    string
	bin      string
	profiles string
	check    string
	record   string
}

func main() {
	var o options
	flag.StringVar(&o.rows, "rows", "", "regular expression that selects turns by name, such as pairs/128/free$, queue, reads|changes, run, 30ms, counts or confined (default all)")
	flag.BoolVar(&o.peers, "peers", true, "also measure the peer that a selected row is compared with")
	flag.IntVar(&o.rounds, "rounds", 5, "number of rounds")
	flag.Float64Var(&o.seconds, "seconds", 2, "length of a turn")
	flag.StringVar(&o.store, "store", "postgres", "store of the authority: postgres or sqlite")
	flag.StringVar(&o.bin, "bin", "bin", "`folder` with the programs of Forgeyard; etcd and etcdctl are taken from beside this program")
	flag.StringVar(&o.profiles, "profiles", "", "`folder` for CPU profiles of client, sidecars and authority")
	flag.StringVar(&o.check, "check", "", "`file` of limits: fail if a count is above its limit")
	flag.StringVar(&o.record, "record", "", "`file` of limits: measure the counts and write the file")
	flag.Parse()
	log.SetFlags(0)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		log.Fatal("bench: ", err)
	}
}

func (o options) validate() error {
	switch {
	case flag.NArg() > 0:
		return fmt.Errorf("argument %q: only flags are allowed; select rows with -rows", flag.Arg(0))
	case o.rounds < 1:
		return fmt.Errorf("-rounds %d: must be at least 1", o.rounds)
	case o.seconds <= 0:
		return fmt.Errorf("-seconds %v: must be above 0", o.seconds)
	case o.profiles != "" && o.seconds < 1:
		return fmt.Errorf("-seconds %v: must be at least 1 with -profiles", o.seconds)
	case o.store != "postgres" && o.store != "sqlite":
		return fmt.Errorf("-store %q: must be postgres or sqlite", o.store)
	}
	return nil
}

func (o options) turnLength() time.Duration { return time.Duration(o.seconds * float64(time.Second)) }

func run(ctx context.Context, o options) (err error) {
	if err := o.validate(); err != nil {
		return err
	}
	pattern, err := regexp.Compile(o.rows)
	if err != nil {
		return fmt.Errorf("-rows %q: %w", o.rows, err)
	}
	switch {
	case o.check != "":
		return checkLimits(ctx, o, o.check)
	case o.record != "":
		return recordLimits(ctx, o, o.record)
	}
	l, err := newLab(ctx, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.close()) }()
	return runBenchmark(ctx, l, pattern)
}

// runBenchmark measures what the pattern selects, and prints the report.
func runBenchmark(ctx context.Context, l *lab, pattern *regexp.Regexp) error {
	rows, operations := selectRows(allRows(), pattern, l.peers), selectOperations(pattern)
	if len(rows) == 0 && len(operations) == 0 {
		return fmt.Errorf("-rows %q: matches no turn; names look like pairs/16/free", l.rows)
	}
	l.omitsDelegation = len(selectRows(rows, regexp.MustCompile("/delegated$"), false)) == 0
	before := loadAverage()
	counted, err := countOperations(ctx, l.options, operations)
	if err != nil {
		return err
	}
	got, err := l.runRounds(ctx, rows)
	if err != nil {
		return err
	}
	printSetting(os.Stdout, l, before)
	printTargets(os.Stdout, rows, got, counted)
	printCounts(os.Stdout, counted)
	printTurns(os.Stdout, rows, got)
	printPeaks(os.Stdout, rows, got)
	return nil
}
