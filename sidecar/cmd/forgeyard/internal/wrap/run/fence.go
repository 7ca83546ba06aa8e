//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/joblog"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sshmux"
	"github.com/forgeyard/concurrency/sidecar/internal/process/toolwrap"
)

// This file decides which network a command gets, and prepares it before the acquire. jobnetwork.go starts the
// command in it.

// jobNetwork is what a run has for the network of its command.
type jobNetwork struct {
	// prepared is nil unless the command gets a network of its own.
	prepared *wrap.PreparedNetwork
	// network is nil before that command starts.
	network *confine.Network
	// outer is the run with the default fence around this one, if both use one sidecar.
	outer *control.OuterRun

	// sshFolder has the control sockets of ssh, and the wrappers.
	sshFolder sshmux.Folder
	// wrapperErr says why the wrappers are missing. The command's ssh may then share connections with other jobs.
	wrapperErr error
}

// askedMode returns Outside for a lock.
func (r *scopeRun) askedMode() control.Mode {
	switch r.flags.fence {
	case confined:
		return control.Confined
	case defaultFence:
		return control.Fenced
	case noChoice, lockOnly:
	}
	return control.Outside
}

// isConfined reports whether the command reaches only the sidecar, because of this run or of one around it.
func (r *scopeRun) isConfined() bool { return r.flags.fence == confined || control.IsConfined() }

// lacksFence reports whether a local command has a lock alone, although nobody has asked for that.
func (r *scopeRun) lacksFence() bool {
	return r.flags.fence == noChoice && r.remote == nil && control.FindMode() == control.Outside
}

// needsOwnNetwork is false for a lock, and if the network around the run does all that it asks for. It sets outer.
func (r *scopeRun) needsOwnNetwork() (bool, error) {
	if r.askedMode() == control.Outside {
		return false, nil
	}
	if around := control.FindMode(); around != control.Fenced {
		return around == control.Outside, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), wrap.OutcomeTimeout) // that run may be paused
	defer cancel()
	outer, err := control.AskForOuterRun(ctx)
	if err != nil {
		return false, err
	}
	r.outer = nil
	if outer.UsesSidecar(r.app.Socket) {
		r.outer = &outer
	}
	return r.flags.fence == confined || r.outer == nil, nil
}

// checkFence ends a run that could not fence its command, before it waits for a scope.
func (r *scopeRun) checkFence(signals <-chan os.Signal) error {
	if r.askedMode() == control.Outside {
		return nil
	}
	err := r.prepareNetwork()
	switch {
	case takePendingSignal(signals):
		return r.finishRefused(errInterrupted)
	case err != nil && !errors.Is(err, confine.ErrNoDefaultFence):
		return r.finishNotFenced(err)
	}
	return nil
}

// prepareNetwork builds the network if the command needs one. It is called again after the grant, which can come
// from another sidecar. It may return confine.ErrNoDefaultFence.
func (r *scopeRun) prepareNetwork() error {
	isNeeded, err := r.needsOwnNetwork()
	if !isNeeded {
		r.closePrepared()
		return err
	}
	if r.prepared != nil {
		return nil
	}
	mode := r.askedMode()
	linked := make(chan struct{})
	go func() {
		defer close(linked)
		r.linkWrappers(mode)
	}()
	r.prepared, err = wrap.PrepareNetwork(mode, r.app.Environ)
	<-linked
	if err == nil && mode == control.Fenced {
		err = r.checkLosesNothing()
	}
	if err == nil {
		return nil
	}
	r.closePrepared()
	if mode == control.Fenced && r.hasOlderSidecar() {
		return confine.ErrNoDefaultFence
	}
	return err
}

func (r *scopeRun) closePrepared() {
	if r.prepared != nil {
		r.prepared.Close()
		r.prepared = nil
	}
}

// linkWrappers does nothing the second time.
func (r *scopeRun) linkWrappers(mode control.Mode) {
	if r.sshFolder != "" {
		return
	}
	r.sshFolder = sshmux.NewFolder()
	if mode == control.Outside {
		return
	}
	program := wrap.FindSupervisor().File()
	r.wrapperErr = r.sshFolder.LinkClients(r.app.Environ, program)
	if r.wrapperErr == nil {
		r.wrapperErr = r.sshFolder.Link(r.app.Environ, program, toolwrap.ListTools(mode == control.Fenced)...)
	}
}

// checkLosesNothing refuses the default fence where it would change the results of a script.
func (r *scopeRun) checkLosesNothing() error {
	if r.wrapperErr != nil {
		return confine.RefuseWithoutWrappers(r.wrapperErr)
	}
	if !r.hasUserNamespace() {
		return nil
	}
	if confine.WouldLoseGroups() {
		return fmt.Errorf("the job would lose the further groups of its user, because %w", r.prepared.WhyNoKeeper)
	}
	if _, err := exec.LookPath("sudo"); err == nil && !toolwrap.HasNoNewPrivileges() {
		return fmt.Errorf("the job would lose sudo, because %w. A job that needs no sudo can have --confine", r.prepared.WhyNoKeeper)
	}
	return nil
}

// hasUserNamespace reports whether the command of an ordinary user sees only its own user and group.
func (r *scopeRun) hasUserNamespace() bool { return r.prepared.Keeper == nil && os.Geteuid() != 0 }

func (r *scopeRun) explainRefusedSudo() string {
	if r.prepared != nil && r.hasUserNamespace() {
		return toolwrap.ExplainRefusedSudo(r.prepared.WhyNoKeeper)
	}
	return toolwrap.ExplainRefusedSudo(nil)
}

// sidecarQuestionTimeout is short, because a sidecar that does not respond must not delay the end of a run.
const sidecarQuestionTimeout = time.Second

func (r *scopeRun) hasOlderSidecar() bool {
	ctx, cancel := context.WithTimeout(context.Background(), wrap.MinOutcomeTimeout)
	defer cancel()
	return confine.LacksDefaultFence(ctx, r.app.Socket)
}

func (r *scopeRun) finishNotFenced(err error) error {
	r.reportConfinement(err)
	return r.finishWithStatus(cli.ExitRefused, "cannot-confine", r.describeFenceError(err))
}

func (r *scopeRun) describeFenceError(err error) string {
	if r.flags.fence != defaultFence {
		return "--confine: " + err.Error()
	}
	return fmt.Sprintf("a run that deploys needs its fence: %v. To run with a lock alone, which stops no stale write, add --lock-only", err)
}

// reportConfinement tells the sidecar whether this node can fence a job, so that operators see it.
func (r *scopeRun) reportConfinement(failure error) {
	var report jobnet.ConfinementReport
	if failure != nil {
		report.Error = r.describeFenceError(failure)
	}
	ctx, cancel := context.WithTimeout(context.Background(), sidecarQuestionTimeout)
	defer cancel()
	_ = jobnet.ReportConfinement(ctx, r.app.Socket, report) // the job's log has the failure
}

// reportNamespaces tells of what the job loses. It leads the reader of a verbose run to all differences.
func (r *scopeRun) reportNamespaces() {
	if r.flags.verbose {
		r.app.Say("%s", r.describeNamespaces())
	}
	for _, fd := range confine.ListInheritedConnections() {
		r.app.Say("%s: descriptor %d is a TCP connection from before the run, so it is not fenced. Let the command open it", r.askedMode().Label(), fd)
	}
	switch {
	case !r.hasUserNamespace():
	case confine.WouldLoseGroups():
		r.app.Say("--confine: the job cannot give files to the further groups of its user, and sees no files of other processes in /proc, "+
			"because %v", r.prepared.WhyNoKeeper)
	case r.flags.fence == defaultFence && joblog.HasReader(r.app):
		r.app.Say("fence: the job sees the files of other users as those of nobody, and no files of other processes in /proc, "+
			"because %v", r.prepared.WhyNoKeeper)
	}
}

// reportNamespacesAfterFailure leads any other reader to the differences, because one of them may be the cause.
func (r *scopeRun) reportNamespacesAfterFailure() {
	if r.network != nil && !r.flags.verbose && joblog.HasReader(r.app) {
		r.app.Say("%s", r.describeNamespaces())
	}
}

func (r *scopeRun) describeNamespaces() string {
	return confine.DescribeNamespaces(r.askedMode(), r.prepared.Keeper != nil)
}
