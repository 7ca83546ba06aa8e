//go:build linux

package wrap

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/cijob"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// InheritedJob returns the id that an earlier step or a run around this process has given, or "".
func InheritedJob(p cli.Process) (ownership.Job, error) {
	id := p.Env(client.JobVariable, "")
	if !utf8.ValidString(id) {
		return "", fmt.Errorf("%s %q: %w", client.JobVariable, id, cli.ErrNotText)
	}
	return ownership.Job(id), CheckName(client.JobVariable, id)
}

// CurrentJob returns the job of this process: the inherited one, or else its CI job, or else its session.
func CurrentJob(p cli.Process) ownership.Job {
	session, _ := unix.Getsid(0) // it cannot fail for the calling process
	return ownership.Job(cmp.Or(p.Env(client.JobVariable, ""), cijob.ID(p), string(ownership.NewSessionJob(session))))
}

// NewJob returns a new part of the current job. One shell or CI job can start several that are unrelated.
func NewJob(p cli.Process) ownership.Job {
	return CurrentJob(p) + "/" + ownership.Job(rand.Text()[:10])
}

// HasJobIdentity reports whether the environment says which job this process belongs to. A session
// does not: the next step of its job may have another one.
func HasJobIdentity(p cli.Process) bool {
	return cmp.Or(p.Env(client.JobVariable, ""), p.Env(ownership.AcquiredVariable, ""), p.Env(cli.OwnPrefix+"HOLD_KEY", ""), cijob.ID(p)) != ""
}

// IsOfInheritedPipeline reports whether a lineage is of the same pipeline as LineageVariable.
func IsOfInheritedPipeline(p cli.Process, lineage string) bool {
	own, _, _ := strings.Cut(lineage, "/")
	inherited, _, _ := strings.Cut(p.Env(LineageVariable, ""), "/")
	return own == inherited
}

// AcquiredLeases returns the ids of the leases that `forgeyard acquire` has left to this process, by scope.
func AcquiredLeases(p cli.Process) map[string]string {
	return ownership.ParseAcquiredLeases(p.Env(ownership.AcquiredVariable, ""), true)
}

// UnendedLeases is AcquiredLeases without those that have ownership.EndedMark.
func UnendedLeases(p cli.Process) map[string]string {
	return ownership.ParseAcquiredLeases(p.Env(ownership.AcquiredVariable, ""), false)
}

// A sidecar that restarts keeps its holds for about restartTimeout.
const (
	restartTimeout    = 10 * time.Second
	restartRetryPause = 100 * time.Millisecond
)

// RetryDuringRestart retries a call while the sidecar is unavailable, for as long as a restart may take.
// Errors: client.ErrUnreachable with the gRPC status of the call.
func RetryDuringRestart(ctx context.Context, call func(context.Context) error) error {
	c := clock.System()
	var until boottime.Instant
	for {
		err := call(ctx)
		if err == nil {
			return nil
		}
		until = cmp.Or(until, c.Boot().Add(restartTimeout)) // the first call may have waited for long
		if !isUnavailable(err) || !c.Boot().Before(until) || clock.Wait(ctx, c, restartRetryPause) != nil {
			return fmt.Errorf("%w: %w", client.ErrUnreachable, err)
		}
	}
}

// ListHolds returns the holds of this user on this machine that the filter selects, and those that share a lease with
// them. An empty filter selects all, which is slow on a node with many. Errors: as for RetryDuringRestart.
func ListHolds(ctx context.Context, c *client.Client, filter *pb.StatusRequest) ([]*pb.HoldEvent, error) {
	ctx, giveUp := context.WithTimeout(ctx, OutcomeTimeout)
	defer giveUp()
	var r *pb.StatusResponse
	err := RetryDuringRestart(ctx, func(ctx context.Context) (err error) {
		r, err = c.API().Status(ctx, withValidText(filter))
		return err
	})
	return selectUsableHolds(r), err
}

// listOnceTimeout is how long a sidecar may take for ListHoldsOnce.
const listOnceTimeout = 10 * time.Second

// ListHoldsOnce is ListHolds without a retry, for a sidecar that the command can do without.
func ListHoldsOnce(ctx context.Context, c *client.Client, filter *pb.StatusRequest) ([]*pb.HoldEvent, error) {
	ctx, cancel := context.WithTimeout(ctx, listOnceTimeout)
	defer cancel()
	r, err := c.API().Status(ctx, withValidText(filter))
	return selectUsableHolds(r), err
}

// withValidText returns a filter that can be encoded. Leases and a lineage may come from variables with any bytes.
func withValidText(filter *pb.StatusRequest) *pb.StatusRequest {
	const replacement = string(utf8.RuneError)
	valid := proto.CloneOf(filter)
	valid.Lineage = strings.ToValidUTF8(valid.Lineage, replacement)
	for i, id := range valid.Leases {
		valid.Leases[i] = strings.ToValidUTF8(id, replacement)
	}
	return valid
}

// selectUsableHolds returns the holds whose key the caller has got.
func selectUsableHolds(r *pb.StatusResponse) []*pb.HoldEvent {
	return slices.DeleteFunc(r.GetHolds(), func(h *pb.HoldEvent) bool { return h.GetHoldKey() == "" })
}

// IsHeld reports whether a hold has not ended. A suspended one has not.
func IsHeld(h *pb.HoldEvent) bool {
	return h.GetState() == string(ownership.Owned) || h.GetState() == string(ownership.Uncertain)
}

// AcquiredHolds returns the holds of `forgeyard acquire` for this lease that have not ended, the oldest first.
func AcquiredHolds(holds []*pb.HoldEvent, lease string) []*pb.HoldEvent {
	return slices.DeleteFunc(slices.Clone(holds), func(h *pb.HoldEvent) bool { return h.GetLease() != lease || h.GetDetachedFor() == nil || !IsHeld(h) })
}

// SplitAcquiredByJob returns what `forgeyard acquire` has left for a lineage: the holds of the job of p, and those of
// other jobs.
func SplitAcquiredByJob(p cli.Process, holds []*pb.HoldEvent, lineage string) (own, foreign []*pb.HoldEvent) {
	caller := ownership.Releaser{Job: CurrentJob(p)}
	if IsOfInheritedPipeline(p, lineage) {
		caller.Leases = slices.Collect(maps.Values(AcquiredLeases(p)))
	}
	for _, h := range holds {
		switch {
		case h.GetDetachedFor() == nil || !lease.PartOf(h.GetLineage(), lineage):
		case caller.Owns(ownership.Job(h.GetJob()), h.GetLease()):
			own = append(own, h)
		default:
			foreign = append(foreign, h)
		}
	}
	return own, foreign
}

// StillAcquired reports whether there is such a hold.
func StillAcquired(holds []*pb.HoldEvent, lease string) bool {
	return len(AcquiredHolds(holds, lease)) > 0
}

// AcquiredKey returns the key of the hold that `forgeyard acquire` has left with this lease. Its error
// is a *cli.ExitError.
func AcquiredKey(ctx context.Context, a *cli.App, c *client.Client, scope, lease string) (string, error) {
	holds, err := ListHolds(ctx, c, &pb.StatusRequest{Leases: []string{lease}})
	if err != nil {
		return "", HoldsNotListed(a, err)
	}
	return FindAcquiredKey(holds, scope, lease)
}

// HoldsNotListed returns the error of a step for which ListHolds has failed.
func HoldsNotListed(a *cli.App, err error) *cli.ExitError {
	return &cli.ExitError{Code: cli.ExitUnreachable, Text: DescribeUnreachable(a.Socket, err) + "; the command was not started"}
}

// FindAcquiredKey is AcquiredKey for holds that are listed already.
func FindAcquiredKey(holds []*pb.HoldEvent, scope, lease string) (string, error) {
	for _, h := range holds {
		switch {
		case h.GetLease() != lease || h.GetDetachedFor() == nil:
		case h.GetSupersededBy() != "":
			by := wire.FromHolder(h.GetSupersededByHolder())
			return "", &cli.ExitError{Code: cli.ExitSuperseded, Text: fmt.Sprintf("%s was superseded by %s; the command was not started", scope, by)}
		case IsHeld(h):
			return h.GetHoldKey(), nil
		}
	}
	return "", AcquiredEnded(scope, lease)
}

// AcquiredEnded returns the error of a step that was to work under a lease of `forgeyard acquire`.
func AcquiredEnded(scope, lease string) *cli.ExitError {
	return &cli.ExitError{
		Code: cli.ExitLost,
		Text: fmt.Sprintf(
			"%s: lease %s of `forgeyard acquire` has ended, or is not on this machine; the command was not started. "+
				"See `forgeyard explain %[2]s`. To continue under a new lease, acquire the scope again or unset %s", scope, lease, ownership.AcquiredVariable),
	}
}
