package run

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/text/usertext"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

// runFlags holds the flags of `forgeyard run`.
type runFlags struct {
	scopes    []scopeArg
	selectors []string // of --any
	shared    bool
	wait      cli.Period
	skip      skipFlags

	mode     lease.Mode
	priority int
	ordinal  uint64
	patient  bool
	override string

	holder    string
	from      originFlags
	operation string
	lineage   string
	heir      bool
	handOnTo  string
	keep      keepFlags

	killGrace     cli.Period
	keepOnFailure cli.Period
	freeze        bool
	noGrace       bool
	confine       bool
	lockOnly      bool
	fence         fenceChoice // follows from the two above; only a local run sets it
	check         string
	statusFile    string
	verbose       bool
}

// addFlags adds the flags, in the order in which users look for them.
func (f *runFlags) addFlags(set *pflag.FlagSet) {
	set.SortFlags = false
	addFlagGroup(set, "What to hold", f.addScopeFlags)
	addFlagGroup(set, "How to wait", f.addWaitFlags)
	addFlagGroup(set, "Identity of the run", f.addIdentityFlags)
	addFlagGroup(set, "Jobs of a pipeline", f.keep.addFlags)
	f.addCommandFlags(set)
}

// listAsCommon moves flags to the group that the help shows on its first screen. One of them must be
// the first flag of the set, because groups are listed in the order of their first flags.
func listAsCommon(set *pflag.FlagSet, names ...string) {
	for _, name := range names {
		set.Lookup(name).Annotations = map[string][]string{cli.GroupAnnotation: {"Common flags"}}
	}
}

// addFlagGroup shows the flags that it adds under a title of their own.
func addFlagGroup(set *pflag.FlagSet, title string, add func(*pflag.FlagSet)) {
	own := pflag.NewFlagSet(title, pflag.ContinueOnError)
	own.SortFlags = false
	add(own)
	own.VisitAll(func(f *pflag.Flag) { f.Annotations = map[string][]string{cli.GroupAnnotation: {title}} })
	set.AddFlagSet(own)
}

func (f *runFlags) addScopeFlags(set *pflag.FlagSet) {
	set.Func("scope", "scope to hold, as `tenant/kind:name`; several scopes are granted together or not at all", f.addScope)
	set.Func("any", "instead of --scope: any free device with these `labels`, such as model=pixel8,os!=13 or os in (14,15); once for each device", f.addSelector)
	set.BoolVar(&f.shared, "shared", false, "hold each scope beside other jobs with this flag, and never beside one without it; for jobs that do not deploy")
	set.Func("units", "`number` of units of the preceding --scope, if it has a capacity (default 1)", f.setUnits)
	set.Func("reservation", "`id` of the reservation to use for the preceding --scope", f.setReservation)
	set.Func("expected-version", "`epoch` of the preceding --scope, read while it was free, or that of your own last lease; "+
		"the run is refused if the scope was acquired since", f.setExpectedEpoch)
}

func (f *runFlags) addWaitFlags(set *pflag.FlagSet) {
	f.wait = cli.Period{Longest: lease.MaxWait}
	set.Var(&f.wait, "wait", "how long to wait for a busy scope, or for a sidecar that is starting (default: not at all)")
	f.skip.addFlags(set)
	set.Func("mode", lease.ModeNames()+" (default: as the policy says)", f.setMode)
	set.Func("priority", fmt.Sprintf("0 to %d; higher priorities are served earlier (default 0)", waitqueue.MaxPriority), f.setPriority)
	set.Func("ordinal", "`number` of this run; it is refused if a run with a higher number has started on the scope, unless it is a rollback or repeats the highest success", f.setOrdinal)
	set.BoolVar(&f.patient, "patient", false, "also wait while the scope is closed")
	set.StringVar(&f.override, "override-freeze", "", "ignore a freeze of the scope; the `reason` is written to the audit log")
}

func (f *runFlags) addIdentityFlags(set *pflag.FlagSet) {
	set.StringVar(&f.holder, "holder", "", "name of the holder, as `kind:id` (default run:<command>-<pid>)")
	f.from.addFlags(set)
	set.StringVar(&f.operation, "operation", "", "kind of operation; rollback, destroy, publish and migration are never superseded")
	set.StringVar(&f.lineage, "lineage", "", "`name` shared by the runs of one operation (default: a part of $"+wrap.LineageVariable+", which the outer run sets)")
	set.BoolVar(&f.heir, "heir", false, "wait until a run with the same --lineage hands the scope over")
	set.Func("hand-on-to", "`request` that gets the first scope after the command has succeeded; @file reads its id from a file at that time", f.setHandOnTo)
}

// addCommandFlags adds the flags that need a command, and --status-file.
func (f *runFlags) addCommandFlags(set *pflag.FlagSet) {
	set.BoolVar(&f.lockOnly, "lock-only", false, "only hold the scopes, and fence no connection (default: $"+cli.LockOnlyVariable+")")
	set.BoolVar(&f.confine, "confine", false, "fence the command on any kind of scope, and let it reach only providers")
	addFlagGroup(set, "Stopping the command", f.addStopFlags)
	addFlagGroup(set, "After a failure", f.addFailureFlags)
	addFlagGroup(set, "Output", f.addOutputFlags)
}

func (f *runFlags) addStopFlags(set *pflag.FlagSet) {
	f.killGrace = cli.Period{Longest: time.Hour}
	set.Var(&f.killGrace, "kill-grace", "time between TERM and KILL (default: kill_grace of the sidecar)")
	set.BoolVar(&f.freeze, "freeze-on-uncertain", false, "pause the command while the lease cannot be confirmed")
	set.BoolVar(&f.noGrace, "no-grace", false, "decline session.grace: in an outage the command gets TERM before the hard deadline, so that it can stop remote work")
}

func (f *runFlags) addFailureFlags(set *pflag.FlagSet) {
	set.StringVar(&f.check, "check", "", "shell `command` that gets the evidence of a blocked scope as JSON; exit code 0 reopens the scope, if its policy allows that")
	f.keepOnFailure = cli.Period{Longest: wrap.MaxDetach}
	set.Var(&f.keepOnFailure, "keep-on-failure", "if the command fails, hold the scopes this long for debugging, before any reset; at most 24h")
}

func (f *runFlags) addOutputFlags(set *pflag.FlagSet) {
	set.StringVar(&f.statusFile, "status-file", "", "`file` to write lease, epoch and outcome to, as JSON")
	set.BoolVarP(&f.verbose, "verbose", "v", false, "report the epoch, the providers, the first use of a scope, the cgroup and the number of fenced requests on standard error")
}

// scopeArg is one --scope with the flags that follow it.
type scopeArg struct {
	scope       string
	units       int
	reservation string
	expected    *uint64
}

// currentScopeArg returns the --scope that a flag belongs to: the preceding one, or the first
// if there is none yet.
func (f *runFlags) currentScopeArg() *scopeArg {
	if len(f.scopes) == 0 {
		f.scopes = append(f.scopes, scopeArg{})
	}
	return &f.scopes[len(f.scopes)-1]
}

func (f *runFlags) addScope(text string) error {
	if len(f.scopes) != 1 || f.scopes[0].scope != "" {
		f.scopes = append(f.scopes, scopeArg{})
	}
	f.currentScopeArg().scope = text
	return nil
}

// errTwice refuses a flag that was already given for the same scope.
var errTwice = errors.New("is given twice for one scope; put it after the --scope that it belongs to")

func (f *runFlags) setUnits(text string) error {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n <= 0 {
		return errors.New("must be a whole number above 0")
	}
	if f.currentScopeArg().units != 0 {
		return errTwice
	}
	f.currentScopeArg().units = int(n)
	return nil
}

func (f *runFlags) setReservation(text string) error {
	if f.currentScopeArg().reservation != "" {
		return errTwice
	}
	if _, err := ulid.ParseStrict(text); err != nil {
		return errors.New("must be the id of a reservation, as `forgeyard reservations` shows it")
	}
	f.currentScopeArg().reservation = text
	return nil
}

func (f *runFlags) setExpectedEpoch(text string) error {
	seen, err := cli.ParseEpoch(text)
	if err != nil {
		return err
	}
	if f.currentScopeArg().expected != nil {
		return errTwice
	}
	f.currentScopeArg().expected = &seen
	return nil
}

func (f *runFlags) setMode(text string) error {
	if !slices.Contains(lease.Modes(), lease.Mode(text)) {
		return errors.New("must be " + lease.ModeNames())
	}
	f.mode = lease.Mode(text)
	return nil
}

func (f *runFlags) setPriority(text string) error {
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 || n > waitqueue.MaxPriority {
		return fmt.Errorf("must be a whole number from 0 to %d", waitqueue.MaxPriority)
	}
	f.priority = n
	return nil
}

func (f *runFlags) setOrdinal(text string) error {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return errors.New("must be a whole number above 0, for example that of the pipeline")
	}
	f.ordinal = n
	return nil
}

func (f *runFlags) setHandOnTo(text string) error {
	if file, ok := strings.CutPrefix(text, "@"); ok && file != "" {
		f.handOnTo = text
		return nil
	}
	f.handOnTo = usertext.Term(text)
	return checkRequestID(f.handOnTo)
}

func checkRequestID(id string) error {
	if _, err := ulid.ParseStrict(id); err != nil {
		return errors.New("must be the id of a request that waits, as `forgeyard waiters` shows it, or @file")
	}
	return nil
}

// resolveHandOnTarget returns the request that gets the scope next. It returns an empty string if
// --hand-on-to names a file that is empty or missing.
func (f *runFlags) resolveHandOnTarget() (string, error) {
	file, ok := strings.CutPrefix(f.handOnTo, "@")
	if !ok {
		return f.handOnTo, nil
	}
	text, err := textfile.Read(file)
	if err != nil && !os.IsNotExist(err) {
		return "", fmt.Errorf("--hand-on-to: %w", err)
	}
	id := usertext.Term(string(text))
	if id == "" {
		return "", nil
	}
	if err := checkRequestID(id); err != nil {
		return "", fmt.Errorf("--hand-on-to %s: %q: %w", f.handOnTo, id, err)
	}
	return id, nil
}

// maxCommandName leaves room for a process id in a name.
const maxCommandName = lease.MaxName - 20

// checkTextFlags checks the flags whose text goes to the authority as it is.
func (f *runFlags) checkTextFlags() error {
	if len(f.override) > lease.MaxReason {
		return fmt.Errorf("--override-freeze %.50q...: must have at most %d characters", f.override, lease.MaxReason)
	}
	return wrap.CheckName("--operation", f.operation)
}

// commandName returns the file name of a command as a name that the authority accepts.
func commandName(path string) string {
	name := strings.ToValidUTF8(path[strings.LastIndexByte(path, '/')+1:], "?")
	name = strings.Map(func(r rune) rune {
		if wrap.IsMisleadingRune(r) {
			return '?'
		}
		return r
	}, name)
	return strings.ToValidUTF8(name[:min(len(name), maxCommandName)], "")
}

// originFlags holds --link and --by. A flag that was not given is nil.
type originFlags struct{ link, by *string }

// addFlags adds the flags. They are checked later, because an error of the flag parser repeats the
// value, and a link may contain a password.
func (f *originFlags) addFlags(set *pflag.FlagSet) {
	into := func(to **string) func(string) error {
		return func(text string) error {
			*to = &text
			return nil
		}
	}
	const otherwise = ", or that of the job in GitHub Actions, GitLab CI, Azure Pipelines, Jenkins and Buildkite)"
	set.Func("link", "`URL` of the job's page, shown to others (default: $"+client.LinkVariable+otherwise, into(&f.link))
	set.Func("by", "`name` of who started the job, shown to others (default: $"+client.ByVariable+otherwise, into(&f.by))
}

// resolveOrigin returns what the flags say, and for the others what the environment says.
func (f *originFlags) resolveOrigin(p cli.Process) (lease.Origin, error) {
	o := client.OriginOfJob(func(name string) string { return p.Env(name, "") })
	if f.link != nil {
		o.Link = *f.link
	}
	if f.by != nil {
		o.By = *f.by
	}
	if err := o.Validate(); err != nil {
		return o, fmt.Errorf("--%w", err)
	}
	return o, nil
}

// addToEnv gives the flags to the runs inside the command.
func (f *originFlags) addToEnv(env map[string]string) {
	if f.link != nil {
		env[client.LinkVariable] = *f.link
	}
	if f.by != nil {
		env[client.ByVariable] = *f.by
	}
}

// skipFlags holds --skip-if-busy and --busy-exit-code.
type skipFlags struct {
	ifBusy bool
	code   *int // nil: not given
}

func (f *skipFlags) addFlags(set *pflag.FlagSet) {
	set.BoolVar(&f.ifBusy, "skip-if-busy", false, "exit at once and print nothing if the scope is busy; for cron")
	set.Func("busy-exit-code", "exit `code` of a run that --skip-if-busy skips, 0 to 255 (default 113)", func(text string) error {
		code, err := strconv.ParseUint(text, 10, 8)
		if err != nil {
			return errors.New("must be a whole number from 0 to 255")
		}
		f.code = new(int(code))
		return nil
	})
}

// check refuses flags that contradict each other. waits says whether the run has a --wait.
func (f *skipFlags) check(waits bool) error {
	switch {
	case f.ifBusy && waits:
		return errors.New("--skip-if-busy: cannot be combined with --wait, because it exits at once")
	case !f.ifBusy && f.code != nil:
		return errors.New("--busy-exit-code: needs --skip-if-busy")
	}
	return nil
}

// maxKeep bounds the flag. The policy of each scope allows less.
const maxKeep = 365 * 24 * time.Hour

// keepFlags holds --keep-for, --keep-despite-failure and --if-kept.
type keepFlags struct {
	period         cli.Period
	despiteFailure bool
	ifKept         bool
}

func (f *keepFlags) addFlags(set *pflag.FlagSet) {
	f.period = cli.Period{Longest: maxKeep}
	set.Var(&f.period, "keep-for", "after the command has succeeded, keep the scopes this long for the next run of --lineage, on any machine")
	set.BoolVar(&f.despiteFailure, "keep-despite-failure", false, "with --keep-for, keep the scopes after a failure too; not after a cancel, a crash or a timeout")
	set.BoolVar(&f.ifKept, "if-kept", false, "refuse the run unless its scopes are still kept for --lineage, so that nobody was in between")
}

func (f *runFlags) addSelector(text string) error {
	text = usertext.Term(text)
	_, labels := device.CutTenant(text)
	if _, err := device.ParseSelector(labels); err != nil {
		return err
	}
	if len(f.selectors) == lease.MaxScopes {
		return fmt.Errorf("must be given at most %d times", lease.MaxScopes)
	}
	f.selectors = append(f.selectors, text)
	return nil
}

var errNoCommand = errors.New("no command: give it after the flags")

func defaultHolder(command string) lease.Holder {
	return lease.Holder{Kind: lease.HolderRun, ID: fmt.Sprintf("%s-%d", commandName(command), os.Getpid())}
}
