//go:build linux

package release

import (
	"fmt"
	"slices"
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// selectOwnHolds returns the detached holds of the lineage that belong to the caller's job. A caller
// without an identity, such as a user in another terminal, can name a job by its lineage alone.
func (r *releaseRun) selectOwnHolds(all []*pb.HoldEvent) ([]*pb.HoldEvent, error) {
	own, foreign := wrap.SplitAcquiredByJob(r.app.Process, all, r.lineage)
	if len(own) > 0 {
		// One script may have acquired these too, and then overwritten their variables.
		root := wrap.CurrentJob(r.app.Process).Root()
		r.sayHoldsOfOtherJobs(slices.DeleteFunc(foreign, func(h *pb.HoldEvent) bool { return rootJobOf(h) != root }))
		return own, nil
	}
	if wrap.HasJobIdentity(r.app.Process) {
		r.sayHoldsOfOtherJobs(foreign)
		return nil, nil
	}
	return r.selectOnlyJob(foreign)
}

// selectOnlyJob returns the holds if they are of one job. Those that have ended count only if all have.
func (r *releaseRun) selectOnlyJob(holds []*pb.HoldEvent) ([]*pb.HoldEvent, error) {
	var jobs []ownership.Job
	for _, h := range holds {
		if wrap.IsHeld(h) && !slices.Contains(jobs, rootJobOf(h)) {
			jobs = append(jobs, rootJobOf(h))
		}
	}
	switch len(jobs) {
	case 0:
		return holds, nil
	case 1:
		return slices.DeleteFunc(holds, func(h *pb.HoldEvent) bool { return rootJobOf(h) != jobs[0] }), nil
	}
	r.sayHoldsOfOtherJobs(holds)
	return nil, &cli.ExitError{
		Code: cli.ExitRefused,
		Text: fmt.Sprintf(
			"--lineage %s: %d jobs have acquired scopes with it, so nothing is released. Run the release with the variables of `forgeyard acquire`, or as shown above", r.lineage, len(jobs)),
	}
}

// checkAllAreNamed rejects a release that names some of the job's scopes, and would end others too. It
// cannot end only the named ones: the next release would report their leases as lost.
func (r *releaseRun) checkAllAreNamed(own []*pb.HoldEvent) error {
	if len(r.scopes) == 0 {
		return nil
	}
	for _, h := range own {
		if wrap.IsHeld(h) && !slices.Contains(r.scopes, h.GetScope()) {
			return &cli.ExitError{
				Code: cli.ExitUsage,
				Text: fmt.Sprintf(
					"this job has acquired %s, which is not among %q, so nothing is released. The scopes of a lineage are released together: name all of them, or none",
					h.GetScope(), r.scopes),
			}
		}
	}
	return nil
}

func rootJobOf(h *pb.HoldEvent) ownership.Job { return ownership.Job(h.GetJob()).Root() }

// sayHoldsOfOtherJobs names what has the lineage and stays, with the command that ends it.
func (r *releaseRun) sayHoldsOfOtherJobs(holds []*pb.HoldEvent) {
	for _, h := range holds {
		if !wrap.IsHeld(h) {
			continue
		}
		command := []string{"env -u", ownership.AcquiredVariable, client.JobVariable + "=" + show.QuoteForShell(h.GetJob()), "forgeyard release --lineage", show.QuoteForShell(h.GetLineage())}
		r.app.Say("%s stays with another job of %s. If that job is over:", h.GetScope(), r.lineage)
		r.app.Say("  %s", strings.Join(command, " "))
	}
}
