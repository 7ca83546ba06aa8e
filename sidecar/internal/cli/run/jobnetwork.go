//go:build linux

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/joblog"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sshmux"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sudolist"
	"github.com/forgeyard/concurrency/sidecar/internal/process/toolwrap"
)

// jobNetwork decides which network a command gets, and prepares it before the acquire. networkstart.go starts the
// command in it.
type jobNetwork struct {
	app       *cli.App
	clock     clock.Clock
	choice    fenceChoice
	isVerbose bool

	// prepared is nil unless the command gets a network of its own.
	prepared *wrap.PreparedNetwork
	// own is that network. It is nil before the command starts.
	own *confine.Network
	// outer is the run with the default fence around this one, if both use one sidecar.
	outer *control.OuterRun

	// sshFolder has the control sockets of ssh, and the wrappers.
	sshFolder sshmux.Folder
	// wrapperErr says why the wrappers are missing. The command's ssh may then share connections with other jobs.
	wrapperErr error
}

func newJobNetwork(v invocation) *jobNetwork {
	return &jobNetwork{app: v.app, clock: v.clock, choice: v.flags.fence, isVerbose: v.flags.verbose}
}

// needsOwnNetwork is false for a lock, and if the network around the run does all that it asks for. It sets outer.
func (n *jobNetwork) needsOwnNetwork() (bool, error) {
	if n.choice.askedMode() == control.Outside {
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
	n.outer = nil
	if outer.UsesSidecar(n.app.Socket) {
		n.outer = &outer
	}
	return n.choice == confined || n.outer == nil, nil
}

// prepareNetwork builds the network if the command needs one. It is called again after the grant, which can come
// from another sidecar.
func (n *jobNetwork) prepareNetwork() error {
	isNeeded, err := n.needsOwnNetwork()
	if !isNeeded {
		n.closePrepared()
		return err
	}
	if n.prepared != nil {
		return nil
	}
	mode := n.choice.askedMode()
	var beside sync.WaitGroup
	beside.Go(func() { n.linkWrappers(mode) })
	var relayErr error
	if mode == control.Fenced {
		beside.Go(func() { relayErr = checkSocketsArrive(n.app.Socket) })
	}
	n.prepared, err = wrap.PrepareNetwork(mode, n.app.Environ)
	beside.Wait()
	if err == nil && mode == control.Fenced {
		err = cmp.Or(relayErr, n.checkLosesNothing())
	}
	if err != nil {
		n.closePrepared()
	}
	return err
}

func (n *jobNetwork) closePrepared() {
	if n.prepared != nil {
		n.prepared.Close()
		n.prepared = nil
	}
}

func (n *jobNetwork) closeNetworkAndSSH() {
	var removed sync.WaitGroup
	removed.Go(n.sshFolder.Remove)
	defer removed.Wait()
	if n.own != nil {
		n.own.Close()
	}
	n.closePrepared()
}

// linkWrappers does nothing once the run has a folder.
func (n *jobNetwork) linkWrappers(mode control.Mode) {
	if n.sshFolder != "" {
		return
	}
	if mode == control.Outside {
		n.sshFolder = sshmux.ChooseFolder()
		return
	}
	tools := toolwrap.ListTools(mode == control.Fenced)
	n.sshFolder, n.wrapperErr = sshmux.MakeFolder(n.app.Environ, wrap.FindSupervisor().File(), tools...)
}

// checkLosesNothing refuses the default fence where it would change the results of a script.
func (n *jobNetwork) checkLosesNothing() error {
	if n.wrapperErr != nil {
		return confine.RefuseWithoutWrappers(n.wrapperErr)
	}
	if confine.WouldLoseCapabilities() {
		return errors.New("the job would lose its ambient capabilities. Start the run as root, " +
			"or without them if the job needs none: `setpriv --ambient-caps=-all forgeyard run ...`")
	}
	if !n.hasUserNamespace() {
		return nil
	}
	if confine.WouldLoseGroups() {
		return fmt.Errorf("the job would lose the further groups of its user, because %w. In a pod or a container that cannot start as root, "+
			"add --confine, and give the sidecar a provider with the URL connect://*", n.prepared.WhyNoKeeper)
	}
	if _, err := exec.LookPath("sudo"); err == nil && !toolwrap.HasNoNewPrivileges() {
		return fmt.Errorf("the job would lose sudo, because %w. A job that needs no sudo can have --confine", n.prepared.WhyNoKeeper)
	}
	return nil
}

// hasUserNamespace reports whether the command of an ordinary user sees only its own user and group.
func (n *jobNetwork) hasUserNamespace() bool { return n.prepared.Keeper == nil && os.Geteuid() != 0 }

func (n *jobNetwork) explainRefusedSudo() string {
	if n.prepared != nil && n.hasUserNamespace() {
		return toolwrap.ExplainRefusedSudo(n.prepared.WhyNoKeeper)
	}
	return toolwrap.ExplainRefusedSudo(nil)
}

// reportNamespaces tells of what the job loses. It leads the reader of a verbose run to all differences.
func (n *jobNetwork) reportNamespaces() {
	if n.isVerbose {
		n.app.Say("%s", n.describeNamespaces())
	}
	for _, fd := range confine.ListInheritedConnections() {
		n.app.Say("%s: descriptor %d is a TCP connection from before the run, so it is not fenced. Let the command open it", n.choice.askedMode().Label(), fd)
	}
	if confine.WouldLoseCapabilities() {
		n.app.Say("--confine: the job does not get the ambient capabilities of this run. If it needs them, start the run as root")
	}
	switch {
	case !n.hasUserNamespace():
		n.reportBadSudoList()
	case confine.WouldLoseGroups():
		n.app.Say("--confine: the job cannot give files to the further groups of its user, and sees no files of other processes in /proc, "+
			"because %v", n.prepared.WhyNoKeeper)
	case n.choice.askedMode() == control.Fenced && joblog.HasReader(n.app):
		n.app.Say("fence: the job sees the files of other users as those of nobody, and no files of other processes in /proc, "+
			"because %v", n.prepared.WhyNoKeeper)
	}
}

// reportBadSudoList tells a user whom root may have meant to list. A setuid program without a wrapper would fail
// without a hint.
func (n *jobNetwork) reportBadSudoList() {
	list, err := sudolist.Read()
	if os.Geteuid() == 0 || sudolist.Contains(list, os.Getuid()) {
		return
	}
	if errors.Is(err, sudolist.ErrTooLarge) {
		n.app.Say("%v, so it lists nobody. As root, shorten it", err)
	}
	if err := sudolist.CheckLines(list); err != nil {
		n.app.Say("%v", err)
	}
}

// reportNamespacesAfterFailure leads any other reader to the differences, because one of them may be the cause.
func (n *jobNetwork) reportNamespacesAfterFailure() {
	if n.own != nil && !n.isVerbose && joblog.HasReader(n.app) {
		n.app.Say("%s", n.describeNamespaces())
	}
}

func (n *jobNetwork) describeNamespaces() string {
	return confine.DescribeNamespaces(n.choice.askedMode(), n.prepared.Keeper != nil)
}
