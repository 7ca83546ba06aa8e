package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/setup"
)

const (
	unitName = "forgeyard-sidecar"
	// systemdDir exists only while systemd is the init system (sd_booted(3)).
	systemdDir = "/run/systemd/system"

	// systemctlTimeout is longer than systemd's own timeout for a start, so that systemd names the cause.
	systemctlTimeout = 2 * time.Minute
	connectTimeout   = 30 * time.Second
	statusTimeout    = 10 * time.Second
	statusInterval   = 200 * time.Millisecond
)

const newLineAdvice = "To get a new join line, an administrator runs:\n  forgeyard token create --tenant TENANT --join-line"

// checkCanStart rejects a machine on which --start would spend the token in vain.
func checkCanStart() error {
	if os.Geteuid() != 0 {
		return errors.New("--start needs root. Nothing was changed: run the line as root, or put sudo before forgeyard-sidecar")
	}
	if _, err := os.Stat(systemdDir); err != nil {
		return errors.New("--start needs systemd, which does not run on this machine. Nothing was changed: leave out --start and --user, and then run:\n" +
			"  forgeyard-sidecar run")
	}
	return nil
}

// joinAndStart enrols the node, writes its files and starts the unit. The enrolment comes first, so that
// a rejected token changes nothing. After a later failure, the next call replaces what this one wrote.
func (o initOptions) joinAndStart(ctx context.Context, out io.Writer, want setup.Options) error {
	running, _ := fetchUnitStatus(ctx) // empty if no sidecar runs
	if len(running.Holds) > 0 {
		return errors.New("jobs use the sidecar of this machine, and --start would restart it. Nothing was changed: repeat the command when they have ended")
	}
	// If the configuration was moved away, the running sidecar may have another name or another authority.
	_, configErr := os.Stat(want.In(setup.ConfigFile))
	hasJoined := running.Connected && configErr == nil
	want.Replace = setup.ReplaceIdentical
	changesConfig := want.CheckWritable() != nil
	if !hasJoined { // a sidecar that works keeps its name and its providers
		want.Replace = setup.ReplaceUnedited
	}
	if err := o.checkFiles(want); err != nil {
		return err
	}
	var node setup.Identity
	if hasJoined {
		fmt.Fprintln(out, "This machine has already joined, so the token is not used.")
	} else {
		var err error
		if node, err = want.Enrol(ctx); err != nil {
			return fmt.Errorf("the node has not joined, and nothing was changed: %w\n%s", err, newLineAdvice)
		}
		warnOfFormerNode(out, want)
	}
	if err := o.installAndStart(ctx, out, want, node); err != nil {
		return fmt.Errorf("node %s has enrolled, but its sidecar does not run: %w\nRemove the cause, and join again. %s", want.Node, err, newLineAdvice)
	}
	if changesConfig {
		fmt.Fprintln(out, "The configuration of an earlier init is replaced, and so are its providers.")
	}
	return o.reportJoin(ctx, out, want, node.Tenants)
}

func warnOfFormerNode(out io.Writer, want setup.Options) {
	former := want.FindFormerNode()
	if former == "" {
		return
	}
	fmt.Fprintf(out, "Warning: this machine was node %s. As %s it cannot report on the leases of that node, so their scopes may stay blocked.\n"+
		"To find them, run `forgeyard blocked`.\n", former, want.Node)
}

func (o initOptions) installAndStart(ctx context.Context, out io.Writer, want setup.Options, node setup.Identity) error {
	// A restart would keep the sockets of the former user.
	if err := runSystemctl(ctx, "stop", unitName); err != nil {
		return err
	}
	if err := o.installFiles(ctx, out, want); err != nil {
		return err
	}
	if err := node.Install(want.DataDir); err != nil {
		return err
	}
	if err := runSystemctl(ctx, "daemon-reload"); err != nil {
		return err
	}
	if err := runSystemctl(ctx, "enable", "--now", unitName); err != nil {
		return fmt.Errorf("%w\n`journalctl -u %s` has the cause", err, unitName)
	}
	return nil
}

// reportJoin waits until the sidecar has a session, and serves the user of the jobs.
func (o initOptions) reportJoin(ctx context.Context, out io.Writer, want setup.Options, tenants []string) error {
	if err := awaitConnection(ctx); err != nil {
		return fmt.Errorf("node %s has enrolled and its sidecar runs, but it has not connected within %s: %w\n"+
			"If another machine has this name, join with a new line and --node NAME. Otherwise check that this machine reaches %s. "+
			"The sidecar keeps trying, and `forgeyard sidecar status` shows when it has connected",
			want.Node, connectTimeout, err, strings.Join(want.NodeAddresses(), " or "))
	}
	fmt.Fprintf(out, "Node %s has joined. Its sidecar runs, and starts with the machine.\n", want.Node)
	if o.user != "" {
		if err := checkSocketOwner(ctx, defaultpath.UnitSocket, o.user); err != nil {
			return err
		}
	}
	o.printFirstRun(out, want, tenants)
	return nil
}

func awaitConnection(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	for {
		status, err := fetchUnitStatus(ctx)
		if status.Connected {
			return nil
		}
		if err == nil {
			err = errors.New(safetext.Visible(cmp.Or(status.Detail, "the authority has not responded")))
		}
		if clock.Wait(waiting, clock.System(), statusInterval) != nil {
			return err
		}
	}
}

// unitStatus is what init reads of the status of the unit's sidecar.
type unitStatus struct {
	Connected bool       `json:"connected"`
	Detail    string     `json:"detail"`
	Holds     []struct{} `json:"holds"`
}

func fetchUnitStatus(ctx context.Context) (unitStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var status unitStatus
	text, err := fetchStatus(ctx, defaultpath.UnitSocket)
	if err == nil {
		err = json.Unmarshal(text, &status)
	}
	return status, err
}

func runSystemctl(ctx context.Context, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	output, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), cmp.Or(ctx.Err(), err), bytes.TrimSpace(output))
	}
	return nil
}
