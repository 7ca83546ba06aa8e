package run

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/joblog"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi/redact"
)

// viaFlags holds --via, and the other flags as the Linux machine gets them.
type viaFlags struct {
	destination string
	opensPorts  bool
	forwarded   []via.Flag
}

func (f *viaFlags) addFlags(set *pflag.FlagSet) {
	set.StringVar(&f.destination, "via", "", "ssh `destination` of a Linux machine whose sidecar holds the scopes; the command runs here, also on macOS and Windows")
	set.BoolVar(&f.opensPorts, "open-ports", false, "with --via: also forward the addresses that have no secret; every user of this machine can then use them")
}

// runVia is the part of `forgeyard run --via` on the machine of the command.
func runVia(a *cli.App, f runFlags, remote viaFlags, given *pflag.FlagSet, args []string) error {
	request, err := buildViaRequest(a, f, remote, given, args)
	if err != nil {
		return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
	}
	watch := cijob.WatchCancel(a)
	defer watch.StopSignals()
	if watch.StartedAfterCancel {
		return &cli.ExitError{Code: cli.ExitInterrupted, Text: cijob.DescribeCancel("it gets no new lease")}
	}
	printf, flush := wrap.QueueMessages(func(format string, args ...any) { fmt.Fprintf(a.Err, format, args...) })
	result := via.Job{
		Destination: remote.destination,
		Request:     request,
		Command:     args,
		BuildEnv:    func(g via.Grant) []string { return buildViaEnv(a, g) },
		NeedsResult: f.ordinal > 0 || f.keep.period.Given,
		MayPrompt:   cli.IsTerminal(a.Err),
		Printf:      printf,
		Wait:        f.wait.Time,
		OpensPorts:  remote.opensPorts,
		Cancels:     watch.Signals,
	}.Run()
	flush()
	if !f.lockOnly {
		joblog.ReportMissingFenceVia(a, result.UnfencedScopes)
	}
	if result.Code == 0 {
		return nil
	}
	return &cli.ExitError{Code: result.Code, Text: result.Text}
}

// buildViaRequest adds what only this machine knows of the job. The Linux machine checks how the flags combine.
func buildViaRequest(a *cli.App, f runFlags, remote viaFlags, given *pflag.FlagSet, args []string) (via.Request, error) {
	if err := cmp.Or(checkViaFlags(given), checkViaArguments(a, remote, args)); err != nil {
		return via.Request{}, err
	}
	name := commandName(filepath.Base(args[0]))
	origin, err := f.from.resolveOrigin(a.Process)
	if err != nil {
		return via.Request{}, err
	}
	local := []via.Flag{{Name: "link", Value: origin.Link}, {Name: "by", Value: origin.By}}
	if f.holder == "" {
		local = append(local, via.Flag{Name: "holder", Value: defaultHolder(name).String()})
	}
	return via.Request{Flags: append(remote.forwarded, local...), Command: name, OuterLineage: a.Env(wrap.LineageVariable, "")}, nil
}

// checkViaFlags refuses the first flag that a job may not send.
func checkViaFlags(given *pflag.FlagSet) (refusal error) {
	given.Visit(func(f *pflag.Flag) {
		isTurnedOff := f.Value.Type() == "bool" && f.Value.String() == "false"
		isLocal := slices.Contains([]string{"via", "open-ports", "lock-only"}, f.Name)
		if !isLocal && !isTurnedOff {
			refusal = cmp.Or(refusal, via.CheckFlag(f.Name))
		}
	})
	return refusal
}

func checkViaArguments(a *cli.App, remote viaFlags, args []string) error {
	switch {
	case remote.destination == "":
		return errors.New("--via: must name a machine as ssh does, for example ci@gate.example.com")
	case len(args) == 0:
		return errNoCommand
	case a.Env(cli.OwnPrefix+"LEASE", "") != "":
		return errors.New("--via: cannot be used inside another run, or after `forgeyard acquire`; give all scopes to one run, with --scope for each")
	}
	return nil
}

// buildViaEnv takes only variables of ours from the Linux machine.
func buildViaEnv(a *cli.App, g via.Grant) []string {
	for _, secret := range g.Secrets {
		redact.Process{Environ: a.Environ, Out: a.Out, Err: a.Err}.Mask(secret)
	}
	own := maps.Clone(g.Variables)
	maps.DeleteFunc(own, func(name, _ string) bool { return !strings.HasPrefix(name, cli.OwnPrefix) })
	maps.Copy(own, wrap.NoProxyVariables(a.Environ, own))
	return cli.With(a.Environ, own)
}
