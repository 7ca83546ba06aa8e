//go:build linux

package confine

import (
	"context"
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
)

// step is a part of the set-up that a machine can deny.
type step struct {
	run func() error // its error says what the job would lose
	// isRequired keeps the command from starting after a failure. Otherwise the job's log tells of it.
	isRequired bool
}

// RefusedError says that the command was not started, because it would not be fenced as promised, or would
// take live servers for dead. It names the cause and its cure.
type RefusedError struct{ text string }

func (e *RefusedError) Error() string { return e.text }

const notStartedPrefix = "the command was not started: "

// NewRefusedError is for a network that could not be prepared after the grant.
func NewRefusedError(err error) *RefusedError {
	if refused, isRefused := errors.AsType[*RefusedError](err); isRefused {
		return refused
	}
	return &RefusedError{text: notStartedPrefix + err.Error()}
}

// refuseAfterStep is for a required step that has failed.
func refuseAfterStep(err error) *RefusedError {
	return &RefusedError{text: notStartedPrefix + describeFailure(err)}
}

func describeFailure(err error) string {
	return fmt.Sprintf("%v. %s", err, readMachine().adviseOnStep(err))
}

// CheckSSHWrapper takes the error of sshmux.MakeFolder, the one step that runs outside the namespace. It
// may return a RefusedError.
func (n *Network) CheckSSHWrapper(err error) error {
	return checkSSHWrapper(err, n.plan.ExpectsNetwork, n.reportGap)
}

// RefuseWithoutWrappers is CheckSSHWrapper for the default fence, which always needs them.
func RefuseWithoutWrappers(err error) error { return checkSSHWrapper(err, true, nil) }

func checkSSHWrapper(err error, isRequired bool, reportGap func(text string)) error {
	if err == nil {
		return nil
	}
	err = fmt.Errorf("a shared connection of ssh can bypass the sidecar: %w for its control sockets: %w", errNoTemporaryFolder, err)
	if isRequired {
		return refuseAfterStep(err)
	}
	reportGap(describeFailure(err))
	return nil
}

// CheckNestedRun takes the place of New and CheckSSHWrapper for a run inside a confined job. That job does without a
// gateway if its own leases have no connect:// provider, but those of cfg may have one. It may return a RefusedError.
func CheckNestedRun(cfg Config, sshErr error) error {
	return checkNestedRun(cfg, isBehindGateway(), sshErr)
}

func checkNestedRun(cfg Config, hasGateway bool, sshErr error) error {
	if hasGateway && sshErr == nil {
		return nil
	}
	providers, err := newSidecarClient(cfg).askForProviders(context.Background())
	if _, isRefused := errors.AsType[*RefusedError](err); isRefused { // after another error, the lease ends soon
		return err
	}
	if providers.HasConnectProvider && !hasGateway {
		return &RefusedError{text: notStartedPrefix + "it may use a connect:// provider, " +
			"but the confined job around it can reach no host. The log of that job names the cause and its cure"}
	}
	if err := checkSSHWrapper(sshErr, providers.HasConnectProvider, cfg.sayGap); err != nil || sshErr == nil {
		return err
	}
	return newSidecarClient(cfg).storeBypassBeforeStart(context.Background())
}

// runSteps runs in the namespace. It returns a RefusedError after the first required step that fails.
func runSteps(run runConn, steps ...step) error {
	for _, s := range steps {
		err := s.run()
		if err == nil {
			continue
		}
		if s.isRequired {
			return refuseAfterStep(err)
		}
		_ = run.tell(noticeRequest, describeFailure(err)) // after a failure of the run, the last request fails too
	}
	return nil
}

// listMountSteps returns the steps that cover files. A job that is promised its hosts under their real names
// also needs the covers without which ssh or a lookup would bypass the gateway, or fail.
//
// The default fence covers no more than it must, because a job with a mount namespace gets no sudo.
func listMountSteps(run runConn, p plan) []step {
	m := newMounter(p.Mode == control.Fenced)
	var steps []step
	for _, path := range p.ProviderSockets {
		steps = append(steps, step{isRequired: true, run: func() error { return m.mountForDaemon(run, p.CoverFolder, path) }})
	}
	steps = append(steps,
		step{isRequired: true, run: func() error { return m.mountForPorts(p.Ports) }},
		step{isRequired: p.ExpectsNetwork, run: func() error { return m.mountForSSHConfig(run, p) }},
	)
	if p.Mode == control.Confined {
		steps = append(steps, step{isRequired: p.ExpectsNetwork, run: m.mountForSSH})
	}
	for _, path := range p.UsualSockets {
		steps = append(steps, step{run: func() error { return m.mountForDaemon(run, p.CoverFolder, path) }})
	}
	if p.NeedsNames {
		steps = append(steps, step{isRequired: p.ExpectsNetwork, run: func() error { return m.mountForResolvers(run) }})
	}
	if p.CoversLater {
		steps = append(steps, step{run: func() error { return m.allowLaterMounts(run) }})
	}
	return steps
}

// reportFailure blocks until the run has noted why the command does not start.
func (c runConn) reportFailure(err error) {
	request := failedRequest
	if _, isRefused := errors.AsType[*RefusedError](err); isRefused {
		request = refusedRequest
	}
	_ = c.tell(request, err.Error()) // the run responds by closing the connection
}
