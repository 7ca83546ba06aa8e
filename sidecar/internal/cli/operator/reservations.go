package operator

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// newReservationCommands returns the commands that reserve scopes or close them.
func newReservationCommands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		newReservationsCommand(a), newReserveCommand(a), newFreezeCommand(a), newDrainCommand(a),
		newEndReservationCommand(a, "unfreeze <pattern>", "End a freeze early, by its pattern or id", true),
		newEndReservationCommand(a, "undrain <scope>", "Reopen a drained scope", true),
	}
}

func newReservationsCommand(a *cli.App) *cobra.Command {
	r := &pb.ListReservationsRequest{}
	cmd := &cobra.Command{Use: "reservations", Short: "List reservations, freezes and drains"}
	cmd.Flags().StringVar(&r.Scope, "scope", "", scopeFilterHelp+", with their freezes")
	cmd.Flags().StringVar(&r.Tenant, "tenant", "", tenantFilterHelp)
	cmd.Flags().StringVar(&r.Kind, "kind", "", "only this kind: units, freeze or drain")
	cli.CompleteWords(cmd, "kind", reservation.Kinds()...)
	cmd.Flags().BoolVar(&r.Ended, "ended", false, "include ended ones"+endedLimitHelp)
	cmd.AddCommand(newRenewReservationCommand(a), newEndReservationCommand(a, "release <id>", "End a reservation early", false))
	sayFlag := sync.OnceFunc(func() {
		a.Say("a job uses a reservation with `forgeyard run --reservation ID`; the first column has the ID")
	})
	writePage := func(g *show.Grid, list *pb.ListReservationsResponse) {
		if slices.ContainsFunc(list.GetReservations(), isUsableByJob) {
			sayFlag()
		}
		writeReservationRows(g, list.GetReservations())
	}
	return makeListCommand(a, cmd, "rows", r, pb.ConcurrencyServiceClient.ListReservations, writePage)
}

func isUsableByJob(r *pb.Reservation) bool {
	return r.GetKind() == string(reservation.Units) && reservation.State(r.GetState()).Alive()
}

func writeReservationRows(g *show.Grid, rs []*pb.Reservation) {
	g.Header("RESERVATION", "KIND", "ON", "UNITS", "OWNER", "STATE", "FROM", "UNTIL", "WHY")
	for _, r := range rs {
		g.Row(r.GetId(), r.GetKind()+show.Yes(r.GetHard(), " (hard)", ""), formatReservedScopes(r), show.Number(r.GetUnits()), r.GetOwner(), r.GetState(),
			show.When(r.GetStartsAt()), show.Yes(r.GetExpiresAt() == nil, "no end", show.When(r.GetExpiresAt())), formatReservationReason(r))
	}
}

func formatReservedScopes(r *pb.Reservation) string {
	return r.GetOn() + show.Yes(len(r.GetExcept()) > 0, " except "+strings.Join(r.GetExcept(), ", "), "")
}

// formatReservationReason returns why the reservation was made or, after its end, how it ended.
func formatReservationReason(r *pb.Reservation) string {
	why := r.GetWhy()
	if r.GetCause() != "" {
		why = r.GetCause() + ": " + why
	}
	switch {
	case r.GetLease() != "":
		return "became lease " + r.GetLease()
	case r.GetEndedBy() != "":
		return "by " + r.GetEndedBy() + show.Yes(r.GetEndDetail() != "", ": "+r.GetEndDetail(), "")
	case r.GetEndDetail() != "":
		return r.GetEndDetail()
	}
	return why
}

// periodFlags are --from, and --until or --for.
type periodFlags struct {
	from, until string
	length      time.Duration
}

func (m *periodFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&m.from, "from", "", "start: now (the default), or "+timetext.NextHelp)
	cmd.Flags().StringVar(&m.until, "until", "", "end: "+timetext.NextHelp+". A weekday or a time of day is the first one after --from")
	cmd.Flags().DurationVar(&m.length, "for", 0, "duration, instead of --until")
	cmd.MarkFlagsOneRequired("until", "for")
	cmd.MarkFlagsMutuallyExclusive("until", "for")
}

func (m periodFlags) applyToRequest(a *cli.App, r *pb.CreateReservationRequest, now time.Time) error {
	if m.from != "" && !strings.EqualFold(m.from, "now") { // the authority's now, not that of this machine
		from, err := parsePlannedTime(a, m.from, now)
		if err != nil {
			return cmdline.Usagef("--from %w", err)
		}
		r.StartsAt = timestamppb.New(from)
		if warning := timetext.DescribeSkippedToday(m.from, now); warning != "" {
			a.Say("warning: --from: %s", warning)
		}
	}
	if m.until != "" {
		until, err := parsePlannedEnd(a, m.from, m.until, now)
		if err != nil {
			return cmdline.Usagef("--until %w", err)
		}
		r.ExpiresAt = timestamppb.New(until)
	}
	if m.length != 0 {
		r.Last = durationpb.New(m.length)
	}
	return nil
}

func newReserveCommand(a *cli.App) *cobra.Command {
	r, m := &pb.CreateReservationRequest{Kind: "units"}, &periodFlags{}
	cmd := &cobra.Command{
		Use:   "reserve <scope>",
		Short: "Reserve a scope, or units of it, for a time",
		Long: "Reserve a scope, or units of it, from --from until the reservation is used,\n" +
			"released or expired. Use it with `forgeyard run --reservation ID --scope ...`. With\n" +
			"the policy `reservations: hard`, leases that are granted after this command end\n" +
			"before the reservation starts.",
		Example: "  forgeyard reserve acme/device:board-1 --from '18:00' --for 2h --owner 'nightly run'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return createReservation(a, cmd.Context(), r, args[0], *m)
		},
	}
	m.addFlags(cmd)
	cmd.Flags().Int32Var(&r.Units, "units", 1, "number of units, for a scope with a capacity")
	cmd.Flags().StringVar(&r.Owner, "owner", "", "name of the owner, shown to others (default: you)")
	cmd.Flags().StringVar(&r.Why, "reason", "", "reason, shown to rejected runs")
	return cmd
}

func newFreezeCommand(a *cli.App) *cobra.Command {
	r, m := &pb.CreateReservationRequest{Kind: "freeze"}, &periodFlags{}
	cmd := &cobra.Command{
		Use:   "freeze <pattern>",
		Short: "Reject new runs on matching scopes until a given time",
		Long: "Reject new runs on every scope that matches the pattern, until the freeze ends or\n" +
			"`forgeyard unfreeze` lifts it. Current holders keep their leases. In the\n" +
			"pattern, * stands for any characters. The tenant must be written out. A name\n" +
			"without * must be that of a scope which a job has used, or which is listed.",
		Example: "  forgeyard freeze 'acme/environment:prod-*' --until monday --reason 'no deployments until Monday'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return createReservation(a, cmd.Context(), r, args[0], *m)
		},
	}
	m.addFlags(cmd)
	cmd.Flags().StringVar(&r.Why, "reason", "", "reason, shown to rejected runs (required)")
	cmd.Flags().BoolVar(&r.New, "new", false, "freeze a scope that no job has used, and that is not listed")
	_ = cmd.MarkFlagRequired("reason")
	return cmd
}

func newDrainCommand(a *cli.App) *cobra.Command {
	r := &pb.CreateReservationRequest{Kind: "drain"}
	cmd := &cobra.Command{
		Use:     "drain <scope>",
		Short:   "Reject new runs until the scope is undrained",
		Long:    "Reject new runs on the scope until `forgeyard undrain`. The current\nholder keeps its lease.",
		Example: "  forgeyard drain acme/device:board-1 --cause unhealthy --reason 'no console since noon'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return createReservation(a, cmd.Context(), r, args[0], periodFlags{})
		},
	}
	cmd.Flags().StringVar(&r.Cause, "cause", "", "maintenance, unhealthy, retired or other (required)")
	cmd.Flags().StringVar(&r.Why, "reason", "", "what is wrong, shown to rejected runs (required)")
	cmd.Flags().StringVar(&r.Why, "note", "", "same as --reason")
	cli.CompleteWords(cmd, "cause", reservation.Maintenance, reservation.Unhealthy, reservation.Retired, reservation.OtherCause)
	_ = cmd.MarkFlagRequired("cause")
	cmd.MarkFlagsOneRequired("reason", "note")
	cmd.MarkFlagsMutuallyExclusive("reason", "note")
	return cmd
}

func createReservation(a *cli.App, ctx context.Context, r *pb.CreateReservationRequest, on string, m periodFlags) error {
	r.CommandId, r.On = ulid.Make().String(), on
	if err := m.applyToRequest(a, r, time.Now()); err != nil {
		return err
	}
	return changeReservation(a, func(c pb.ConcurrencyServiceClient) (proto.Message, *pb.Reservation, error) {
		made, err := c.CreateReservation(ctx, r)
		if err == nil {
			warnIfTenantHasNoNode(a, ctx, c, on)
		}
		return made, made.GetReservation(), err
	})
}

func newRenewReservationCommand(a *cli.App) *cobra.Command {
	r := &pb.RenewReservationRequest{}
	until := ""
	cmd := &cobra.Command{
		Use:   "renew <id>",
		Short: "Extend a reservation or freeze",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			end, err := parsePlannedTime(a, until, time.Now())
			if err != nil {
				return cmdline.Usagef("--until %w", err)
			}
			r.CommandId = ulid.Make().String()
			r.Reservation = args[0]
			r.ExpiresAt = timestamppb.New(end)
			return changeReservation(a, func(c pb.ConcurrencyServiceClient) (proto.Message, *pb.Reservation, error) {
				longer, err := c.RenewReservation(cmd.Context(), r)
				return longer, longer.GetReservation(), err
			})
		},
	}
	cmd.Flags().StringVar(&until, "until", "", "its new end: "+timetext.NextHelp)
	_ = cmd.MarkFlagRequired("until")
	return cmd
}

// newEndReservationCommand ends a reservation, or lifts a freeze or drain, which needs a
// reason.
func newEndReservationCommand(a *cli.App, use, short string, reasoned bool) *cobra.Command {
	r := &pb.ReleaseReservationRequest{}
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.CommandId, r.Reservation = ulid.Make().String(), args[0]
			return changeReservation(a, func(c pb.ConcurrencyServiceClient) (proto.Message, *pb.Reservation, error) {
				over, err := c.ReleaseReservation(cmd.Context(), r)
				return over, over.GetReservation(), err
			})
		},
	}
	cmd.Flags().StringVar(&r.Why, "reason", "", "reason for the audit log"+show.Yes(reasoned, " (required)", ""))
	if reasoned {
		_ = cmd.MarkFlagRequired("reason")
	}
	return cmd
}

func changeReservation(a *cli.App, f func(pb.ConcurrencyServiceClient) (proto.Message, *pb.Reservation, error)) error {
	return a.Authority(func(c pb.ConcurrencyServiceClient) error {
		m, r, err := f(c)
		if err != nil {
			return err
		}
		if note := r.GetNote(); note != "" {
			a.Say("%s", note)
		}
		sayStoredPeriod(a, r)
		return a.Print(m, func(g *show.Grid) { writeReservationRows(g, []*pb.Reservation{r}) })
	})
}

// sayStoredPeriod shows how the times were understood, and how a job uses the reservation. Scripts read
// the table, so that stays as it is.
func sayStoredPeriod(a *cli.App, r *pb.Reservation) {
	hasPeriod := r.GetExpiresAt() != nil && reservation.State(r.GetState()).Alive()
	if a.Output != cli.TableFormat || !hasPeriod {
		return
	}
	from := timetext.FormatWithWeekday(r.GetStartsAt().AsTime().Local())
	until := timetext.FormatWithWeekday(r.GetExpiresAt().AsTime().Local())
	state := show.Yes(r.GetState() == string(reservation.Pending), "planned, and not in force yet", "in force")
	a.Say("%s: from %s until %s", state, from, until)
	if isUsableByJob(r) {
		a.Say("a job uses it with: forgeyard run --reservation %s --scope %s -- <command>", r.GetId(), r.GetOn())
	}
}

// scriptedTime matches the times that scripts have always been able to write: 02:30, sunday 02:30 and
// 2027-10-31 02:30.
var scriptedTime = regexp.MustCompile(`^(?:\d{4}-\d\d-\d\d +|[A-Za-z]+ )?\d\d?:\d\d$`)

// parsePlannedTime is timetext.Next. But a script that freezes a scope every night must not fail when the
// clocks change, so it gets one of the readings and a note.
func parsePlannedTime(a *cli.App, text string, now time.Time) (time.Time, error) {
	t, err := timetext.Next(text, now)
	return guessAtClockChange(a, text, now, t, err)
}

// parsePlannedEnd is parsePlannedTime for the end of a range.
func parsePlannedEnd(a *cli.App, start, end string, now time.Time) (time.Time, error) {
	t, err := timetext.NextEnd(start, end, now)
	return guessAtClockChange(a, end, now, t, err)
}

// guessAtClockChange returns t and err, the result of reading text, unless a script needs a guess.
func guessAtClockChange(a *cli.App, text string, now, t time.Time, err error) (time.Time, error) {
	refused, ok := errors.AsType[*timetext.Error](err)
	if !ok || !refused.Guess.After(now) || !scriptedTime.MatchString(text) {
		return t, err
	}
	a.Say("note: the clocks change at %q, so it is read as %s. Add an offset to choose another time", text, refused.Guess.Format("2006-01-02 15:04 -07:00"))
	return refused.Guess, nil
}
