//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi/redact"
)

// checkRun runs the command of --check under a lease to reconcile one scope. It shares no state with the job.
type checkRun struct {
	invocation
	secrets redact.Process
	network *jobNetwork
}

func newCheckRun(v invocation, secrets redact.Process) *checkRun {
	return &checkRun{invocation: v, secrets: secrets, network: newJobNetwork(v)}
}

// reconcileScope runs the check, reopens the scope if that has passed, and releases the hold. Errors:
// *checkError, errInterrupted.
func (r *checkRun) reconcileScope(ctx context.Context, at *sidecarConn, hold *client.Hold, signals <-chan os.Signal) error {
	defer r.network.closeNetworkAndSSH()
	end, err := r.checkAndReopen(ctx, at, hold, signals)
	var released releaseResult
	if !end.skipsRelease {
		releaser := &releaser{invocation: r.invocation, hold: hold, signals: signals}
		released = releaser.release(ctx, end)
	}
	if end.wasSignalled || released.wasSignalled { // the job reads the same channel, and has not seen that signal
		return errInterrupted
	}
	_, explained := errors.AsType[*checkError](err)
	if err == nil || explained || errors.Is(err, errInterrupted) {
		return err
	}
	return &checkError{scope: hold.Scope(), why: err.Error()}
}

func (r *checkRun) checkAndReopen(ctx context.Context, at *sidecarConn, hold *client.Hold, signals <-chan os.Signal) (end commandEnd, _ error) {
	s := hold.Scope()
	evidence, err := fetchEvidenceToCheck(ctx, at.Client, s)
	if err != nil {
		return end, &checkError{scope: s, why: err.Error(), temporary: true}
	}
	if evidence == nil {
		return end, nil
	}
	r.app.Say("%s is blocked: %s. Running the check", s, evidence.GetScope().GetReason())
	output, end, err := r.runCheckCommand(ctx, at, hold, evidence, signals)
	if err != nil {
		return end, err
	}
	if e, err := fetchEvidenceToCheck(ctx, at.Client, s); e == nil { // a holder without a unit can end meanwhile
		return end, err
	}
	found, err := output.decideOutcomes()
	if err != nil {
		return end, err
	}
	if err := r.reopenAfterCheck(ctx, at.Client, hold, found, output.formatAuditReason(hold.Key())); err != nil {
		return end, err
	}
	r.app.Say("the check has passed, and %s is open", s)
	return end, nil
}

// fetchEvidenceToCheck returns nil for an open scope, and an error for one that no check may reopen.
func fetchEvidenceToCheck(ctx context.Context, c *client.Client, s scope.Scope) (*pb.Evidence, error) {
	ctx, cancel := context.WithTimeout(ctx, wrap.OutcomeTimeout)
	defer cancel()
	response, err := c.API().Evidence(ctx, &pb.EvidenceRequest{Scope: s.String()})
	if err != nil {
		return nil, fmt.Errorf("read evidence: %w", err)
	}
	e := response.GetEvidence()
	unreported := slices.IndexFunc(e.GetUnsettled(), func(l *pb.Lease) bool { return !l.GetAccounted() })
	switch state := lease.ScopeState(e.GetScope().GetState()); {
	case e.GetMayCheck():
		return e, nil
	case state == lease.Quarantined:
		return nil, errors.New("it is quarantined, which only an operator can end")
	case state != lease.Blocked:
		return nil, nil
	case unreported >= 0:
		return nil, errors.New("node " + e.GetUnsettled()[unreported].GetNode() + " has not reported all that it did, and may still act")
	case !e.GetComplete():
		return nil, errors.New("some nodes have not reported since a data loss, and may still act")
	}
	return nil, errors.New("that needs `check: allowed` and `on_unclean_end: reconcile` in its policy. If it has both, have an operator check the last takeover")
}

// reopenTimeout bounds the calls that reopen a scope.
const reopenTimeout = time.Minute

// reopenAfterCheck resolves the effects that the check was given, and reopens the scope. The authority
// refuses that if another effect has become unknown since.
func (r *checkRun) reopenAfterCheck(ctx context.Context, c *client.Client, hold *client.Hold, found []lease.Resolution, seen string) error {
	ctx, cancel := context.WithTimeout(ctx, reopenTimeout)
	defer cancel()
	if len(found) > 0 {
		response, err := c.API().Resolve(ctx, &pb.LocalResolveRequest{HoldKey: hold.Key(), Resolutions: wire.ToResolutions(found)})
		if err != nil {
			return fmt.Errorf("resolve %s: %s", hold.Scope(), status.Convert(err).Message())
		}
		isSuccess := func(said lease.Resolution) bool { return said.Outcome == effect.Succeeded }
		if slices.ContainsFunc(found, isSuccess) { // the response says if an ordinal was not recorded
			r.app.Say("%s: %s", hold.Scope(), response.GetDetail())
		}
	}
	return hold.Reopen(ctx, seen)
}
