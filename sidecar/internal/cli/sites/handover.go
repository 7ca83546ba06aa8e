package sites

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/text/usertext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

const (
	// The time between two polls of a handover grows from the first to the second, because each
	// lists its leases.
	firstPollPause, maxPollPause = 100 * time.Millisecond, 2 * time.Second
	// maxOutage is how long the command retries an authority that does not respond.
	maxOutage = time.Minute
	// maxNamedObstacles is how many leases, and how many obstacles, are named.
	maxNamedObstacles = 5

	unfetched = "unfetched" // the condition of a domain that has left, and has not arrived
)

// handover is one run of the command.
type handover struct {
	*cli.App
	request        pb.HandOverRequest
	noWait, cancel bool
	timeout        time.Duration

	lastProgress []string // the lines that were printed last
}

func newHandoverCommand(a *cli.App) *cobra.Command {
	h := &handover{App: a}
	cmd := &cobra.Command{
		Use:   "handover <pattern>",
		Short: "Move scopes to another site, when their holders have finished",
		Long: "The owner grants nothing new in the pattern, lets holders finish, and then gives the domain to the\n" +
			"other site. It becomes the standby itself. Freezes, ordinals and keys move too. Waiters are redirected to\n" +
			"the new site.\n\n" +
			"The command shows the progress, and exits when the other site grants. The authority does the work, so\n" +
			"Ctrl-C does not stop it, and the same command shows it again. The exit code is 117 if it is rejected,\n" +
			"times out, or somebody cancels it.",
		Example: "  forgeyard handover 'acme/environment:eu-*' --to west --reason 'closer to the clusters'\n" +
			"  forgeyard handover 'acme/environment:eu-*' --cancel",
		Args: checkOnePatternArgument,
		RunE: func(cmd *cobra.Command, args []string) error {
			h.request.Pattern, h.request.Site = args[0], usertext.Word(h.request.Site)
			if err := h.checkFlags(); err != nil {
				return err
			}
			if h.timeout > 0 {
				h.request.Timeout = durationpb.New(h.timeout)
			}
			return withSiteClient(a, func(c client) error {
				if h.cancel {
					return h.cancelHandover(cmd.Context(), c)
				}
				return h.startAndFollow(cmd.Context(), c)
			})
		},
	}
	f, r := cmd.Flags(), &h.request
	f.StringVar(&r.Site, "to", "", "the `site` that becomes the owner (required)")
	f.StringVar(&r.Reason, "reason", "", reasonHelp+" (required)")
	f.BoolVar(&h.noWait, "no-wait", false, "exit as soon as the handover has begun")
	f.BoolVar(&r.Offline, "offline", false, offlineHelp)
	f.BoolVar(&r.IgnorePolicies, "ignore-policies", false, "hand over although the other site has other policies for these scopes")
	f.BoolVar(&r.DropReservations, "drop-reservations", false, "end the reservations of these scopes, which do not move")
	f.DurationVar(&h.timeout, "timeout", 0, "the authority cancels the handover if it has not ended this long after its start (default: never)")
	f.BoolVar(&h.cancel, "cancel", false, "cancel a handover in progress, and grant leases here again")
	return cmd
}

func (h *handover) checkFlags() error {
	switch r := &h.request; {
	case h.cancel:
		if r.GetSite() != "" || r.GetReason() != "" || r.GetOffline() || r.GetIgnorePolicies() || r.GetDropReservations() || h.noWait || h.timeout != 0 {
			return newUsageError("--cancel takes only the pattern: forgeyard handover %s --cancel", show.QuoteForShell(r.GetPattern()))
		}
	case h.timeout < 0:
		return newUsageError("--timeout %s: must not be negative", h.timeout)
	case r.GetSite() == "":
		return newUsageError("--to is missing: must name the site that gets %s; `forgeyard sites` lists them", r.GetPattern())
	case r.GetReason() == "":
		return newUsageError("--reason is missing: must say why, for the audit log")
	}
	return nil
}

func (h *handover) cancelHandover(ctx context.Context, c client) error {
	got, err := c.CancelHandover(ctx, &pb.CancelHandoverRequest{Pattern: h.request.GetPattern()})
	if err != nil {
		return err
	}
	d := got.GetDomain()
	if to := d.GetHandoverTo(); to != "" {
		return newRefusedError("%s is a part of %s, which is being handed over to %s; cancel that as a whole: forgeyard handover %s --cancel",
			h.request.GetPattern(), d.GetPattern(), to, show.QuoteForShell(d.GetPattern()))
	}
	sayUnchanged(h.App, got)
	return h.Print(got, func(g *show.Grid) {
		writeDomainRows(g, d)
		g.Line("%s keeps it.", d.GetSite())
	})
}

func newRefusedError(format string, args ...any) error {
	return &cli.ExitError{Code: cli.ExitRefused, Text: fmt.Sprintf(format, args...)}
}

func (h *handover) startAndFollow(ctx context.Context, c client) error {
	got, err := c.HandOver(ctx, &h.request)
	if err != nil {
		return err
	}
	sayUnchanged(h.App, got)
	if d := got.GetDomain(); d.GetHandoverTo() != "" && !h.noWait {
		h.Say("%s goes from %s to %s. Ctrl-C does not stop that; this does: forgeyard handover %s --cancel", d.GetPattern(), d.GetSite(), d.GetHandoverTo(), show.QuoteForShell(d.GetPattern()))
	}
	pauses := clock.NewBackoff(firstPollPause, maxPollPause, 0)
	for {
		end, err := h.finalOutputIfDone(ctx, c, got.GetDomain())
		if err != nil {
			return err
		}
		if end != nil {
			return h.Print(got, end)
		}
		h.printIfChanged(describeHandoverProgress(got.GetDomain()))
		if got, err = h.pollDomain(ctx, c, pauses.NextBackOff()); err != nil {
			return err
		}
	}
}

// finalOutputIfDone returns what the command prints at its end, or nil if it keeps waiting.
func (h *handover) finalOutputIfDone(ctx context.Context, c client, d *pb.Domain) (func(*show.Grid), error) {
	to := h.request.GetSite()
	switch moved := d.GetSite() == to; {
	case moved && d.GetCondition() != unfetched:
		return newLinesWriter(to + " has it."), nil
	case !moved && d.GetHandoverTo() != to:
		return nil, newRefusedError("the handover was cancelled: %s belongs to %s (%s)", d.GetPattern(), d.GetSite(), d.GetState())
	case h.noWait:
		return newLinesWriter(append(describeHandoverProgress(d), "The handover continues. See its progress with: forgeyard domains "+show.QuoteForShell(d.GetPattern()))...), nil
	case !moved:
		return nil, nil
	}
	left := fmt.Sprintf("%s has left %s. Nobody grants there until %s has fetched it.", d.GetPattern(), d.GetStandby(), to)
	if h.request.GetOffline() {
		return newLinesWriter(left, fmt.Sprintf("If there is no link, type at %s, and carry the files: forgeyard domains ask %s", to, d.GetStandby())), nil
	}
	known, err := c.ListSites(ctx, &pb.ListSitesRequest{})
	if err == nil && slices.ContainsFunc(known.GetSites(), func(s *pb.Site) bool { return s.GetName() == to && s.GetHeardAt() == nil }) {
		return newLinesWriter(left, "It does that when it joins. Type at "+to+":", fmt.Sprintf("  forgeyard sites join %s %s %s", known.GetName(), c.siteURL(known.GetName()), known.GetCode())), nil
	}
	return nil, nil // the next poll shows an error that lasts
}

func newLinesWriter(all ...string) func(*show.Grid) {
	return func(g *show.Grid) {
		for _, line := range all {
			g.Line("%s", line)
		}
	}
}

// pollDomain reads the domain after a pause. It tries again while a replica is replaced.
func (h *handover) pollDomain(ctx context.Context, c client, pause time.Duration) (*pb.DomainResponse, error) {
	for waited := time.Duration(0); ; waited, pause = waited+pause, maxPollPause {
		if err := sleep(ctx, pause); err != nil {
			return nil, err
		}
		got, err := c.GetDomain(ctx, &pb.GetDomainRequest{Pattern: h.request.GetPattern()})
		if status.Code(err) != codes.Unavailable || waited >= maxOutage {
			return got, err
		}
		h.printIfChanged([]string{"the authority does not respond; the handover goes on when it is back"})
	}
}

func (h *handover) printIfChanged(news []string) {
	if slices.Equal(news, h.lastProgress) {
		return
	}
	for _, line := range news {
		h.Say("%s", line)
	}
	h.lastProgress = news
}

// describeHandoverProgress says what a handover waits for.
func describeHandoverProgress(d *pb.Domain) []string {
	left := d.GetLeft()
	leases, obstacles := left.GetLeases(), left.GetObstacles()
	var out []string
	if len(leases)+len(obstacles) == 0 || d.GetStandby() != d.GetHandoverTo() {
		out = append(out, d.GetState())
	}
	if len(leases) > 0 {
		out = append(out, formatCount(int(left.GetLeaseCount()), "lease")+" left, "+formatLatestLeaseEnd(left))
	}
	for _, l := range leases[:min(len(leases), maxNamedObstacles)] {
		out = append(out, "  "+formatLease(l))
	}
	if more := int(left.GetLeaseCount()) - maxNamedObstacles; more > 0 {
		out = append(out, fmt.Sprintf("  and %d more: forgeyard leases --scope %s", more, show.QuoteForShell(d.GetPattern())))
	}
	for _, o := range obstacles[:min(len(obstacles), maxNamedObstacles)] {
		out = append(out, fmt.Sprintf("in the way: %s (%s)", o.GetName(), o.GetDetail()))
	}
	if more := int(left.GetObstacleCount()) - maxNamedObstacles; more > 0 {
		out = append(out, fmt.Sprintf("in the way: %d more", more))
	}
	return out
}

// formatLatestLeaseEnd relies on the order of the leases.
func formatLatestLeaseEnd(left *pb.HandoverLeft) string {
	one := left.GetLeaseCount() == 1
	if until := left.GetLeases()[0].GetMaxUntil(); until != nil {
		return show.Yes(one, "it", "the last one") + " ends by " + show.When(until) + " at the latest"
	}
	return show.Yes(one, "it", "at least one") + " has no deadline"
}

func formatLease(l *pb.Lease) string {
	text := l.GetScope() + ": " + show.Holder(l.GetHolder())
	if l.GetNode() != "" {
		text += " on " + l.GetNode()
	}
	if l.GetMaxUntil() != nil {
		text += ", until " + show.When(l.GetMaxUntil()) + " at the latest"
	}
	return text
}
