package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/internal/freeze"
	"github.com/forgeyard/concurrency/e2e/measure"
)

type options struct {
	rows     string
	peers    bool
	rounds   int
	seconds  float64
	store    string
	bin      string
	other    string
	profiles string
	check    string
	record   string
	shards   bool
}

func main() {
	var o options
	flag.StringVar(&o.rows, "rows", "", "regular expression that selects turns by name, such as pairs/128/free$, queue, reads|changes, run, 30ms, counts or confined (default all)")
	flag.BoolVar(&o.peers, "peers", true, "also measure the peer that a selected row is compared with")
	flag.IntVar(&o.rounds, "rounds", 5, "number of rounds")
	flag.Float64Var(&o.seconds, "seconds", 2, "length of a turn")
	flag.StringVar(&o.store, "store", "postgres", "store of the authority: postgres or sqlite")
	flag.StringVar(&o.bin, "bin", "bin", "`folder` with the programs of Forgeyard; etcd and etcdctl are taken from beside this program")
	flag.StringVar(&o.other, "other", "", "`folder` with another build of Forgeyard: compare the programs of -bin with these, and not with the peers")
	flag.StringVar(&o.profiles, "profiles", "", "`folder` for CPU profiles of client, sidecars and authority")
	flag.StringVar(&o.check, "check", "", "`file` of limits: fail if a count is above its limit")
	flag.StringVar(&o.record, "record", "", "`file` of limits: measure the counts and write the file")
	flag.BoolVar(&o.shards, "shards", false, "instead of the rows, measure the takeovers of a controller with shards")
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
	case o.other != "" && (o.shards || cmp.Or(o.profiles, o.check, o.record) != ""):
		return errors.New("-other cannot be combined with -shards, -profiles, -check or -record")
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
	switch {
	case o.shards:
		return compareControllers(ctx, l)
	case o.other != "":
		return compareBuilds(ctx, l, pattern)
	}
	return runBenchmark(ctx, l, pattern)
}

// runBenchmark measures what the pattern selects, and prints the report.
func runBenchmark(ctx context.Context, l *lab, pattern *regexp.Regexp) error {
	rows, operations := selectRows(allRows(), pattern, l.peers), selectOperations(pattern)
	if len(rows) == 0 && len(operations) == 0 {
		return fmt.Errorf("-rows %q: matches no turn; names look like pairs/16/free", l.rows)
	}
	l.omitsDelegation = !needsDelegation(rows)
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

// startProfiles starts CPU profiles for a turn of the product, if the flags ask for them. stop blocks until
// they are written. Their names look like pairs-16-free.sidecar.7-0.pprof, where 7 counts the turns and 0
// the sidecars. `go tool pprof` adds up the files that it is given.
func (l *lab) startProfiles(ctx context.Context, turn string, meters []meter) (stop func() error, err error) {
	if l.profiles == "" || !slices.ContainsFunc(meters, func(m meter) bool { return len(m.ops) > 0 }) {
		return func() error { return nil }, nil
	}
	if err := os.MkdirAll(l.profiles, 0o755); err != nil {
		return nil, err
	}
	path := func(role string, i int) string {
		return filepath.Join(l.profiles, fmt.Sprintf("%s.%s.%d-%d.pprof", strings.ReplaceAll(turn, "/", "-"), role, l.turns, i))
	}
	own, err := os.Create(path("client", 0))
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(own); err != nil {
		return nil, errors.Join(err, own.Close())
	}
	var fetches errgroup.Group
	for _, m := range meters {
		for i, ops := range m.ops {
			fetches.Go(func() error { return measure.Profile(ctx, ops, l.turnLength(), path(m.name, i)) })
		}
	}
	return func() error {
		pprof.StopCPUProfile()
		return errors.Join(own.Close(), fetches.Wait())
	}, nil
}

const (
	// A turn is disturbed if other work takes this share of the cores, or if this process is paused for so long.
	busyShare = 0.2
	maxFreeze = 400 * time.Millisecond
)

var (
	versionNumber = regexp.MustCompile(`\d+\.\d+(\.\d+)?`)
	processorName = regexp.MustCompile(`model name\s*: (.*)`)
)

// noteVersion asks a program for its version, for the report.
func (l *lab) noteVersion(name, program string, args ...string) {
	out, _ := exec.Command(program, args...).CombinedOutput() // a program that is missing fails when it is started
	version := name + " " + string(versionNumber.Find(out))
	if !slices.Contains(l.versions, version) {
		l.versions = append(l.versions, version)
	}
}

func describeMachine() string {
	info, _ := os.ReadFile("/proc/cpuinfo") // not every architecture names its processor
	processor := runtime.GOARCH
	if m := processorName.FindSubmatch(info); m != nil {
		processor = string(m[1])
	}
	return fmt.Sprintf("%d cores (%s), %s", runtime.NumCPU(), processor, runtime.Version())
}

func loadAverage() float64 {
	var info unix.Sysinfo_t
	unix.Sysinfo(&info) // it fails only for a bad pointer
	return float64(info.Loads[0]) / (1 << unix.SI_LOAD_SHIFT)
}

// watchForFreeze returns a function that ends the watch. It describes the longest pause of this
// process, or returns nothing if all pauses were short.
func watchForFreeze() func() string {
	ctx, stop := context.WithCancel(context.Background())
	freezes := freeze.StartWatcher(ctx)
	return func() string {
		defer stop()
		if pause := freezes.MeasureLongest(); pause > maxFreeze {
			return fmt.Sprintf("the machine stood still for %s", pause.Round(time.Millisecond))
		}
		return ""
	}
}

// watchOtherWork returns a function that takes the processor time that a turn has used since. It
// describes what else has used the cores, or returns nothing if that was little.
func watchOtherWork() func(own time.Duration) string {
	before, began := idleTime(), time.Now()
	return func(own time.Duration) string {
		capacity := time.Since(began) * time.Duration(runtime.NumCPU())
		if share := float64(capacity-(idleTime()-before)-own) / float64(capacity); share > busyShare {
			return fmt.Sprintf("other work took %.0f %% of the cores", 100*share)
		}
		return ""
	}
}

// idleTime returns how long the cores that this process may use had nothing to run. Time that a
// hypervisor gave to other machines is not idle.
func idleTime() (sum time.Duration) {
	var allowed unix.CPUSet
	unix.SchedGetaffinity(0, &allowed) // after an error here or below, no time is idle and no turn is quiet
	text, _ := os.ReadFile("/proc/stat")
	for line := range strings.Lines(string(text)) {
		var core, user, nice, system, idle, waiting int
		if _, err := fmt.Sscanf(line, "cpu%d %d %d %d %d %d", &core, &user, &nice, &system, &idle, &waiting); err == nil && !strings.HasPrefix(line, "cpu ") && allowed.IsSet(core) {
			sum += time.Duration(idle+waiting) * measure.Tick
		}
	}
	return sum
}
