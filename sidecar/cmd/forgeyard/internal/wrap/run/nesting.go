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
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cijob"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// findParentKey returns the key that proves to the sidecar in which hold the run is nested: that of the
// run around it, or else that of the last `forgeyard acquire` among holds. It is empty if there is
// none, and for a run that names the lineage of another pipeline.
func (r *scopeRun) findParentKey(holds []*pb.HoldEvent) string {
	if !wrap.IsOfInheritedPipeline(r.app.Process, r.request.lineage) {
		return ""
	}
	if key, err := ownership.ParseKey(r.app.Env(cli.OwnPrefix+"HOLD_KEY", "")); err == nil {
		return key.Secret()
	}
	leases := []string{r.app.Env(cli.OwnPrefix+"LEASE", "")}
	for _, s := range r.request.scopes {
		leases = append(leases, wrap.AcquiredLeases(r.app.Process)[s.String()])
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
func (r *scopeRun) mayBeAfterScript() bool {
	return r.flags.lineage != "" && r.app.Env(wrap.LineageVariable, "") == "" && r.app.Env(gitLabJobVariable, "") != ""
}

// findKeyOfSameJob returns the key of what `forgeyard acquire` has left in this job, for this lineage. Each
// sidecar is asked by itself, because the acquire may have followed to another site.
func (r *scopeRun) findKeyOfSameJob(ctx context.Context, c *client.Client) string {
	filter := &pb.StatusRequest{Lineage: r.request.lineage}
	holds, _ := wrap.ListHolds(ctx, c, filter) // the request that follows reports a sidecar that is down
	// An acquire with a --link of its own is found by the id of its job.
	job := ownership.Job(cijob.ID(r.app.Process))
	for _, h := range holds {
		sameJob := h.GetLink() == r.app.Env(gitLabJobVariable, "") || job.Includes(ownership.Job(h.GetJob()))
		sameLineage := h.GetLineage() == r.request.lineage
		if sameJob && sameLineage && isAcquiredAndHeld(h) && slices.Contains(r.request.scopeNames(), h.GetScope()) {
			return h.GetHoldKey()
		}
	}
	return ""
}

// acquireInsideParent requests the scopes with the key of the parent.
func (r *scopeRun) acquireInsideParent(ctx context.Context, c *client.Client, onEvent client.Option) (*client.Hold, error) {
	options := append(slices.Clip(r.request.options), onEvent, r.stepOption())
	parent := r.parent
	if r.mayBeAfterScript() {
		parent = r.findKeyOfSameJob(ctx, c)
	}
	if r.startedAfterCancel {
		return r.shareLeasesOfJob(ctx, c, parent, options)
	}
	return r.sendRequest(ctx, c, parent, options)
}

// stepOption lets the sidecar recognise a retry of this run. One script is another step for other scopes, but not
// with other flags, such as a longer --wait.
func (r *scopeRun) stepOption() client.Option {
	targets := slices.Concat(r.request.scopeNames(), r.request.selectors)
	slices.Sort(targets)
	return client.Step(slices.Concat(targets, []string{"--"}, r.args)...)
}

// sendRequest asks again without the key of the parent if the sidecar does not know it: the hold has ended, or
// is of another user or another sidecar.
func (r *scopeRun) sendRequest(ctx context.Context, c *client.Client, parent string, options []client.Option) (*client.Hold, error) {
	h, err := r.request.send(ctx, c, append(options, client.Parent(parent))...)
	if refused, ok := errors.AsType[*client.RefusedError](err); ok && refused.Scope == "" && parent != "" && isUnknownKey(ctx, c, parent) {
		return r.request.send(ctx, c, options...)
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
func (r *scopeRun) checkMayHandOn(ctx context.Context, c *client.Client, own *client.Hold) error {
	if r.flags.handOnTo == "" {
		return nil
	}
	holds, err := wrap.ListHolds(ctx, c, &pb.StatusRequest{Leases: []string{own.Lease()}})
	if err != nil {
		return wrap.HoldsNotListed(r.app, err)
	}
	holds = slices.DeleteFunc(holds, func(h *pb.HoldEvent) bool { return h.GetLease() != own.Lease() || !wrap.IsHeld(h) })
	if len(holds) > 1 {
		return fmt.Errorf("--hand-on-to %s: this run would share the lease on %s, which does not end with it; give the option to the run that has acquired it instead",
			r.flags.handOnTo, own.Scope())
	}
	return nil
}

// inheritedLeases returns the leases that the run has to share with `forgeyard acquire`, by scope. Under a new
// lease it would not notice that others have held the scope since the step before.
func (r *scopeRun) inheritedLeases() map[string]string {
	if !lease.PartOf(r.request.lineage, r.app.Env(wrap.LineageVariable, "")) {
		return nil
	}
	return wrap.AcquiredLeases(r.app.Process)
}

// newEarlierStepsFilter selects the holds of the leases that the variables of earlier steps name.
func (r *scopeRun) newEarlierStepsFilter() *pb.StatusRequest {
	leases := slices.Collect(maps.Values(r.inheritedLeases()))
	return &pb.StatusRequest{Leases: append(leases, r.app.Env(cli.OwnPrefix+"LEASE", ""))}
}

// listHoldsOfEarlierSteps returns the holds that the steps before have acquired, and finds
// the parent of the run. Errors: errInterrupted, client.ErrUnreachable.
func (r *scopeRun) listHoldsOfEarlierSteps(ctx context.Context, c *client.Client, signals <-chan os.Signal) (holds []*pb.HoldEvent, err error) {
	if len(r.inheritedLeases()) > 0 {
		holds, err = wrap.ListHolds(ctx, c, r.newEarlierStepsFilter())
	}
	if h := r.findUnconfirmedHold(holds); h != nil {
		holds, err = r.listHoldsAfterVerdict(ctx, c, h, signals)
	}
	r.parent = r.findParentKey(holds)
	return holds, err
}

// findUnconfirmedHold returns an inherited hold that the run would share, and that waits for the authority.
func (r *scopeRun) findUnconfirmedHold(holds []*pb.HoldEvent) *pb.HoldEvent {
	leases := r.inheritedLeases()
	for _, s := range r.request.scopes {
		acquired := wrap.AcquiredHolds(holds, leases[s.String()])
		if i := slices.IndexFunc(acquired, wrap.IsUnconfirmed); i >= 0 {
			return acquired[i]
		}
	}
	return nil
}

// listHoldsAfterVerdict waits until h is confirmed or lost. The sidecar would let the request wait too, but after
// a loss that would ask for a new lease, and could replace the next holder.
func (r *scopeRun) listHoldsAfterVerdict(ctx context.Context, c *client.Client, h *pb.HoldEvent, signals <-chan os.Signal) ([]*pb.HoldEvent, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	decided := make(chan error, 1)
	go func() {
		_, err := r.grace.AwaitConfirmation(ctx, c, h)
		decided <- err
	}()
	select {
	case <-signals:
		return nil, errInterrupted
	case err := <-decided:
		if err != nil {
			return nil, err
		}
		return wrap.ListHolds(ctx, c, r.newEarlierStepsFilter())
	}
}

// markEndedInheritedLeases returns inheritedLeases with wrap.EndedMark on those that have ended.
func (r *scopeRun) markEndedInheritedLeases(holds []*pb.HoldEvent) map[string]string {
	leases := r.inheritedLeases()
	for scope, id := range leases {
		if !wrap.StillAcquired(holds, id) {
			leases[scope] = id + wrap.EndedMark
		}
	}
	return leases
}

// checkInheritedLeasesHeld ends a run before it waits or replaces another one, if an inherited
// lease has ended, or if the run is to keep it.
func (r *scopeRun) checkInheritedLeasesHeld(ctx context.Context, c *client.Client, signals <-chan os.Signal) error {
	holds, unlisted := r.listHoldsOfEarlierSteps(ctx, c, signals)
	if errors.Is(unlisted, errInterrupted) {
		return r.finishRefused(unlisted)
	}
	leases := r.inheritedLeases()
	for _, s := range r.request.scopes {
		id := leases[s.String()]
		if id == "" {
			continue
		}
		_, err := wrap.FindAcquiredKey(holds, s.String(), id)
		switch {
		case unlisted != nil:
			return r.finishNotAcquired(wrap.HoldsNotListed(r.app, unlisted))
		case err != nil:
			return r.finishNotAcquired(err)
		case r.flags.keep.period.Given:
			return r.finishNotAcquired(fmt.Errorf("--keep-for: this step would share the lease on %s, which does not end with it; give the option to `forgeyard acquire` instead", s))
		}
	}
	return nil
}

// checkSharesInheritedLeases fails if an inherited lease has ended while the run requested its
// scope.
func (r *scopeRun) checkSharesInheritedLeases(parts []client.Part) error {
	leases := r.inheritedLeases()
	for _, p := range parts {
		if id := leases[p.Scope().String()]; id != "" && id != p.Lease() {
			return wrap.AcquiredEnded(p.Scope().String(), id)
		}
	}
	return nil
}

// finishNotAcquired ends a run that has not got the leases that it needs.
func (r *scopeRun) finishNotAcquired(err error) error {
	exit, ok := errors.AsType[*cli.ExitError](err)
	if !ok {
		return r.finishWithStatus(cli.ExitRefused, "refused", err.Error())
	}
	reasons := map[int]string{cli.ExitLost: "lost", cli.ExitSuperseded: string(ownership.Superseded), cli.ExitUnreachable: "unreachable"}
	return r.finishWithStatus(exit.Code, reasons[exit.Code], exit.Text)
}
