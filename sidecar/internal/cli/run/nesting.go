//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// findParentKey returns the key that proves to the sidecar in which hold the run is nested: that of the
// run around it, or else that of the last `forgeyard acquire` among holds. It is empty if there is
// none, and for a run that names the lineage of another pipeline.
func (a *acquirer) findParentKey(holds []*pb.HoldEvent) string {
	if !wrap.IsOfInheritedPipeline(a.app.Process, a.request.lineage) {
		return ""
	}
	if key, err := ownership.ParseKey(a.app.Env(cli.OwnPrefix+"HOLD_KEY", "")); err == nil {
		return key.Secret()
	}
	leases := []string{a.app.Env(cli.OwnPrefix+"LEASE", "")}
	for _, s := range a.request.scopes {
		leases = append(leases, wrap.AcquiredLeases(a.app.Process)[s.String()])
	}
	for _, id := range leases {
		if found := wrap.AcquiredHolds(holds, id); len(found) > 0 {
			return found[len(found)-1].GetHoldKey()
		}
	}
	return ""
}

// gitLabJobVariable has the page of a job, and so tells the jobs of a pipeline apart.
const gitLabJobVariable = "CI_JOB_URL"

// mayBeAfterScript reports whether the run names a lineage in a GitLab job, and has no variables of an
// earlier step. GitLab runs after_script in a new shell.
func (a *acquirer) mayBeAfterScript() bool {
	return a.flags.lineage != "" && a.app.Env(wrap.LineageVariable, "") == "" && a.app.Env(gitLabJobVariable, "") != ""
}

// findKeyOfSameJob returns the key of what `forgeyard acquire` has left in this job, for this lineage. Each
// sidecar is asked by itself, because the acquire may have followed to another site.
func (a *acquirer) findKeyOfSameJob(ctx context.Context, c *client.Client) string {
	filter := &pb.StatusRequest{Lineage: a.request.lineage}
	holds, _ := wrap.ListHolds(ctx, c, filter) // the request that follows reports a sidecar that is down
	// An acquire with a --link of its own is found by the id of its job.
	job := ownership.Job(cijob.ID(a.app.Process))
	for _, h := range holds {
		sameJob := h.GetLink() == a.app.Env(gitLabJobVariable, "") || job.Includes(ownership.Job(h.GetJob()))
		sameLineage := h.GetLineage() == a.request.lineage
		if sameJob && sameLineage && isAcquiredAndHeld(h) && slices.Contains(a.request.scopeNames(), h.GetScope()) {
			return h.GetHoldKey()
		}
	}
	return ""
}

// acquireInsideParent requests the scopes with the key of the parent.
func (a *acquirer) acquireInsideParent(ctx context.Context, c *client.Client, onEvent client.Option) (*client.Hold, error) {
	options := append(slices.Clip(a.request.options), onEvent, a.stepOption())
	parent := a.parent
	if a.mayBeAfterScript() {
		parent = a.findKeyOfSameJob(ctx, c)
	}
	if a.startedAfterCancel {
		return a.shareLeasesOfJob(ctx, c, parent, options)
	}
	return a.sendRequest(ctx, c, parent, options)
}

// stepOption lets the sidecar recognise a retry of this run. One script is another step for other scopes, but not
// with other flags, such as a longer --wait.
func (a *acquirer) stepOption() client.Option {
	targets := slices.Concat(a.request.scopeNames(), a.request.selectors)
	slices.Sort(targets)
	return client.Step(slices.Concat(targets, []string{"--"}, a.args)...)
}

// sendRequest asks again without the key of the parent if the sidecar does not know it: the hold has ended, or
// is of another user or another sidecar.
func (a *acquirer) sendRequest(ctx context.Context, c *client.Client, parent string, options []client.Option) (*client.Hold, error) {
	h, err := a.request.send(ctx, c, append(options, client.Parent(parent))...)
	if refused, ok := errors.AsType[*client.RefusedError](err); ok && refused.Scope == "" && parent != "" && isUnknownKey(ctx, c, parent) {
		return a.request.send(ctx, c, options...)
	}
	return h, err
}

// isUnknownKey reports whether the sidecar has no hold of this user with the key. The refusal of a request
// does not say that in a field, and released sidecars cannot learn to.
func isUnknownKey(ctx context.Context, c *client.Client, key string) bool {
	_, err := readHold(ctx, c, key)
	return status.Code(err) == codes.NotFound
}

// readHold returns the present state of a hold. Its errors have a gRPC status.
func readHold(ctx context.Context, c *client.Client, key string) (*pb.HoldEvent, error) {
	ctx, cancel := context.WithTimeout(ctx, wrap.OutcomeTimeout)
	defer cancel()
	events, err := c.API().Watch(ctx, &pb.WatchRequest{HoldKey: key})
	if err != nil {
		return nil, err
	}
	return events.Recv()
}

// checkMayHandOn refuses --hand-on-to for a run that shares its lease, because that does not end with the run.
func (a *acquirer) checkMayHandOn(ctx context.Context, c *client.Client, own *client.Hold) error {
	if a.flags.handOnTo == "" {
		return nil
	}
	holds, err := wrap.ListHolds(ctx, c, &pb.StatusRequest{Leases: []string{own.Lease()}})
	if err != nil {
		return wrap.HoldsNotListed(a.app, err)
	}
	holds = slices.DeleteFunc(holds, func(h *pb.HoldEvent) bool { return !wrap.IsHeld(h) })
	if len(holds) > 1 {
		return fmt.Errorf("--hand-on-to %s: this run would share the lease on %s, which does not end with it; give the option to the run that has acquired it instead",
			a.flags.handOnTo, own.Scope())
	}
	return nil
}

// inheritedLeases returns the leases that the run has to share with `forgeyard acquire`, by scope. Under a new
// lease it would not notice that others have held the scope since the step before.
func (a *acquirer) inheritedLeases() map[string]string {
	if !lease.PartOf(a.request.lineage, a.app.Env(wrap.LineageVariable, "")) {
		return nil
	}
	return wrap.AcquiredLeases(a.app.Process)
}

// newEarlierStepsFilter selects the holds of the leases that the variables of earlier steps name.
func (a *acquirer) newEarlierStepsFilter() *pb.StatusRequest {
	leases := slices.Collect(maps.Values(a.inheritedLeases()))
	return &pb.StatusRequest{Leases: append(leases, a.app.Env(cli.OwnPrefix+"LEASE", ""))}
}

// listHoldsOfEarlierSteps returns the holds that the steps before have acquired, and finds
// the parent of the run. Errors: errInterrupted, client.ErrUnreachable.
func (a *acquirer) listHoldsOfEarlierSteps(ctx context.Context, c *client.Client, signals <-chan os.Signal) (holds []*pb.HoldEvent, err error) {
	if len(a.inheritedLeases()) > 0 {
		holds, err = wrap.ListHolds(ctx, c, a.newEarlierStepsFilter())
	}
	if h := a.findUnconfirmedHold(holds); h != nil {
		holds, err = a.listHoldsAfterVerdict(ctx, c, h, signals)
	}
	a.parent = a.findParentKey(holds)
	return holds, err
}

// findUnconfirmedHold returns an inherited hold that the run would share, and that waits for the authority.
func (a *acquirer) findUnconfirmedHold(holds []*pb.HoldEvent) *pb.HoldEvent {
	leases := a.inheritedLeases()
	for _, s := range a.request.scopes {
		acquired := wrap.AcquiredHolds(holds, leases[s.String()])
		if i := slices.IndexFunc(acquired, wrap.IsUnconfirmed); i >= 0 {
			return acquired[i]
		}
	}
	return nil
}

// listHoldsAfterVerdict waits until h is confirmed or lost. The sidecar would let the request wait too, but after
// a loss that would ask for a new lease, and could replace the next holder.
func (a *acquirer) listHoldsAfterVerdict(ctx context.Context, c *client.Client, h *pb.HoldEvent, signals <-chan os.Signal) ([]*pb.HoldEvent, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	decided := make(chan error, 1)
	go func() {
		_, err := a.grace.AwaitConfirmation(ctx, c, h)
		decided <- err
	}()
	select {
	case <-signals:
		return nil, errInterrupted
	case err := <-decided:
		if err != nil {
			return nil, err
		}
		return wrap.ListHolds(ctx, c, a.newEarlierStepsFilter())
	}
}

// markEndedInheritedLeases returns inheritedLeases with ownership.EndedMark on those that have ended.
func (a *acquirer) markEndedInheritedLeases(holds []*pb.HoldEvent) map[string]string {
	leases := a.inheritedLeases()
	for scope, id := range leases {
		if !wrap.StillAcquired(holds, id) {
			leases[scope] = id + ownership.EndedMark
		}
	}
	return leases
}

// checkInheritedLeasesHeld ends a run before it waits or replaces another one, if an inherited
// lease has ended, or if the run is to keep it.
func (a *acquirer) checkInheritedLeasesHeld(ctx context.Context, c *client.Client, signals <-chan os.Signal) error {
	holds, unlisted := a.listHoldsOfEarlierSteps(ctx, c, signals)
	if errors.Is(unlisted, errInterrupted) {
		return a.report.finishRefused(unlisted)
	}
	leases := a.inheritedLeases()
	for _, s := range a.request.scopes {
		id := leases[s.String()]
		if id == "" {
			continue
		}
		_, err := wrap.FindAcquiredKey(holds, s.String(), id)
		switch {
		case unlisted != nil:
			return a.report.finishNotAcquired(wrap.HoldsNotListed(a.app, unlisted))
		case err != nil:
			return a.report.finishNotAcquired(err)
		case a.flags.keep.period.Given:
			return a.report.finishNotAcquired(fmt.Errorf("--keep-for: this step would share the lease on %s, which does not end with it; give the option to `forgeyard acquire` instead", s))
		}
	}
	return nil
}

// checkSharesInheritedLeases fails if an inherited lease has ended while the run requested its
// scope.
func (a *acquirer) checkSharesInheritedLeases(parts []client.Part) error {
	leases := a.inheritedLeases()
	for _, p := range parts {
		if id := leases[p.Scope().String()]; id != "" && id != p.Lease() {
			return wrap.AcquiredEnded(p.Scope().String(), id)
		}
	}
	return nil
}
