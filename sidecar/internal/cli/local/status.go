//go:build linux

package local

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi/redact"
	"github.com/forgeyard/concurrency/sidecar/internal/witness"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// NewCommand returns `forgeyard sidecar`.
func NewCommand(a *cli.App) *cobra.Command {
	cmd := cli.NewParentCommand("sidecar", "Inspect the sidecar of this machine")
	wait := cli.Period{Longest: time.Hour}
	var pid int
	shown := &cobra.Command{
		Use:   "status",
		Short: "Show the session of the sidecar with the authority, and the holds of this machine",
		Args:  cmdline.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if pid < 0 || pid > 0 && wait.Time == 0 {
				return cmdline.Usagef("--pid %d: must be the id of a process, and needs --wait", pid)
			}
			if wait.Time > 0 {
				if err := awaitSession(cmd.Context(), a, wait.Time, pid); err != nil {
					return err
				}
			}
			var text bytes.Buffer
			if err := a.Local(func(c pb.LocalServiceClient) error { return printStatus(cmd.Context(), a, c, &text) }); err != nil {
				return err
			}
			return redact.Process{Environ: a.Environ, Out: a.Out, Err: a.Err}.PrintStatus(cmd.Flags(), text.Bytes())
		},
	}
	shown.Flags().Var(&wait, "wait", "how long to wait for a sidecar that starts, until the authority has confirmed its session (default: not at all)")
	shown.Flags().IntVar(&pid, "pid", 0, "process `id` of the sidecar; --wait ends at once if that process exits")
	redact.AddFlag(shown.Flags())
	cmd.AddCommand(shown, newPathsCommand(a), newAbilitiesCommand(a))
	return cmd
}

// statusTimeout is how long a sidecar may take for its status. It is below the 20 seconds
// after which gRPC gives up a connection, so that a frozen sidecar gets the same message.
const statusTimeout = 15 * time.Second

// printStatus writes to text what belongs on the output of a.
func printStatus(ctx context.Context, a *cli.App, c pb.LocalServiceClient, text *bytes.Buffer) error {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	r, err := c.Status(ctx, &pb.StatusRequest{})
	if status.Code(err) == codes.DeadlineExceeded {
		text := fmt.Sprintf("the sidecar at %s did not respond within %s: it is frozen or overloaded; check its log", a.Socket, statusTimeout)
		return &cli.ExitError{Code: cli.ExitUnreachable, Text: text}
	}
	if err != nil {
		return err
	}
	buffered := *a
	buffered.Out = text
	return buffered.Print(r, func(g *show.Grid) {
		g.Width = show.NewGrid(a.Out).Width
		addStatusRows(g, r)
	})
}

func addStatusRows(g *show.Grid, r *pb.StatusResponse) {
	g.Row("node", r.GetNode())
	g.Row("software", r.GetSoftware())
	g.Row("authority", r.GetAuthority(), show.Yes(r.GetConnected(), "connected", "not connected"))
	if r.GetSite() != "" {
		g.Row("site", r.GetSite())
	}
	g.Row("session", r.GetSession(), r.GetState())
	if r.GetDetail() != "" {
		g.Row("reason", r.GetDetail())
	}
	g.Row("confirmed", show.Yes(r.GetConfirmedAgo() == nil, "never", show.Span(r.GetConfirmedAgo())+" ago"))
	g.Row("proxy", r.GetProxy())
	if providers := r.GetProviders(); len(providers) > 0 {
		g.Row("providers", strings.Join(providers, ", "))
	}
	if r.GetWarning() != "" {
		g.Row("warning", r.GetWarning())
	}
	if r.GetWitness() != "" {
		g.Row("witness", r.GetWitness()+describeWitness(witness.Condition(r.GetWitness())))
	}
	var held, waiting []*pb.HoldEvent
	for _, h := range r.GetHolds() {
		if h.GetState() == string(ownership.Waiting) || h.GetState() == string(ownership.Acquiring) {
			waiting = append(waiting, h)
		} else {
			held = append(held, h)
		}
	}
	if len(held) == 0 {
		g.Line("no holds")
	} else {
		addHoldRows(g, held)
	}
	if len(waiting) > 0 {
		addWaitingRows(g, waiting)
	}
}

// describeWitness says what the condition of the witness means.
func describeWitness(condition witness.Condition) string {
	const unnoticed = ", so a pause of this machine goes unnoticed"
	switch condition {
	case witness.Working:
		return ": a pause of this machine is noticed, if its hardware clock runs on"
	case witness.None:
		return ": this is no virtual machine, or one whose pauses go unnoticed"
	case witness.Failing:
		return ": the hardware clock cannot be read" + unnoticed
	case witness.Slow:
		return ": reading the hardware clock takes too long" + unnoticed
	case witness.Erratic:
		return ": the hardware clock keeps jumping" + unnoticed
	}
	return ""
}

func addHoldRows(g *show.Grid, held []*pb.HoldEvent) {
	g.Line("")
	g.Header("SCOPE", "HOLDER", "EPOCH", "STATE", "WHY", "CERTAIN FOR", "DEADLINE IN", "IN FLIGHT", "UNKNOWN", show.SharedTitle)
	for _, h := range held {
		state := h.GetState()
		if h.GetCleaning() {
			state = "cleaning"
		}
		deadline := show.Span(h.GetDeadlineIn())
		if wrap.IsUnconfirmed(h) && h.GetDeadlineIn().AsDuration() == 0 {
			state = "suspended"
			deadline = wrap.GraceLeft(h, clock.System().Boot()).Round(time.Second).String() + " (grace)"
		}
		var token any = epoch.Epoch(h.GetEpoch())
		if h.GetShared() {
			token = ""
		}
		g.Row(h.GetScope(), show.Holder(h.GetOwner()), token, state, h.GetReason(), show.Span(h.GetUncertainIn()), deadline,
			h.GetInFlight(), h.GetUnknownEffects(), show.Shared(h.GetShared()))
		g.Job(originOf(h))
	}
}

// addWaitingRows lists the waiting requests. The scopes of one request share a line,
// because they are granted together.
func addWaitingRows(g *show.Grid, waiting []*pb.HoldEvent) {
	scopes := map[string][]string{}
	var first []*pb.HoldEvent
	for _, h := range waiting {
		if id := h.GetRequest(); id == "" || scopes[id] == nil {
			first = append(first, h)
		}
		scopes[h.GetRequest()] = append(scopes[h.GetRequest()], h.GetScope())
	}
	g.Line("\nwaiting (%d):", len(first))
	g.Header("POS", "SCOPES", "HOLDER", "FOR", "REQUEST")
	for _, h := range first {
		what := h.GetScope()
		if h.GetRequest() != "" {
			what = strings.Join(scopes[h.GetRequest()], " + ")
		}
		g.Row(show.Number(h.GetPosition()), what, show.Holder(h.GetOwner()), describeWaitReason(h), h.GetRequest())
		g.Job(originOf(h))
	}
}

func originOf(h *pb.HoldEvent) *pb.Origin { return &pb.Origin{By: h.GetBy(), Link: h.GetLink()} }

// describeWaitReason returns the holder that a request waits for, or another reason for the wait.
func describeWaitReason(h *pb.HoldEvent) string {
	switch other := h.GetHolder(); {
	case h.GetParked() != "":
		return "parked: " + h.GetParked()
	case wire.FromKeep(other) != nil:
		return wire.FromKeep(other).DescribeKeep()
	case other != nil:
		return lease.MarkShared(show.Holder(other.GetHolder())+" on "+other.GetNode(), other.GetShared())
	}
	return h.GetDetail()
}
