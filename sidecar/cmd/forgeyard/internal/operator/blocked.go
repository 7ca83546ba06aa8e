package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// maxAdvisedScopes is for how many scopes with unknown calls `blocked` prints the command.
const maxAdvisedScopes = 10

func newBlockedCommand(a *cli.App) *cobra.Command {
	r, pages := &pb.ListBlockedRequest{}, cli.Pages{}
	cmd := &cobra.Command{
		Use: "blocked", Short: "List the blocked and quarantined scopes", Args: cmdline.NoArgs,
		Long: "List the scopes that stay closed until an operator reopens them, the most urgent first.\n" +
			"CALLS are requests with an unknown outcome. The commands that reopen the scopes follow on\n" +
			"standard error.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				list, err := cli.ReadPages(cmd.Context(), pages, r, c.ListBlocked)
				if err != nil {
					return err
				}
				urgent := slices.SortedStableFunc(slices.Values(list.GetScopes()), compareByUrgency)
				urgent = slices.DeleteFunc(urgent, func(s *pb.ClosedState) bool { return s.GetClosure().GetResetting() })
				if err = a.PrintList(pages, list, func(g *show.Grid) { writeBlockedRows(g, urgent) }); err == nil && a.Output == cli.TableFormat {
					if n := len(list.GetScopes()) - len(urgent); n > 0 {
						a.Say("not listed, because their reset hooks need no operator: %d. See `forgeyard devices`", n)
					}
					if left := reportsDueIn(cmd.Context(), c, formatWithoutFlag(urgent...) != ""); left > 0 {
						a.Say("the nodes report their unfinished requests in %s, and scopes without any then reopen automatically. List them again after that", left)
						return nil
					}
					printUnknownCallAdvice(a, urgent)
					if int(list.GetTotal()) <= len(list.GetScopes()) { // the pattern would also match scopes that were not printed
						printReopenCleanAdvice(a, cmp.Or(r.GetScope(), "*"), urgent)
					}
				}
				return err
			})
		},
	}
	cmd.Flags().StringVar(&r.Scope, "scope", "", scopeFilterHelp)
	pages.Flags(cmd, "scopes")
	return cmd
}

// reportsDueIn returns what is left of the pause after a data loss, if a scope waits for reports. Every node
// counts as silent until then, also a connected one. It returns 0 if the status cannot be read.
func reportsDueIn(ctx context.Context, c pb.ConcurrencyServiceClient, hasSilentNodes bool) time.Duration {
	if !hasSilentNodes {
		return 0
	}
	status, err := c.GetStatus(ctx, &pb.GetStatusRequest{})
	if err != nil {
		return 0
	}
	return status.GetTimePauseRemaining().AsDuration().Round(time.Second)
}

func compareByUrgency(a, b *pb.ClosedState) int {
	x, y := a.GetClosure(), b.GetClosure()
	return cmp.Or(cmp.Compare(len(y.GetCalls()), len(x.GetCalls())), cmp.Compare(y.GetWaiting(), x.GetWaiting()), cmp.Compare(y.GetTurnedAway(), x.GetTurnedAway()))
}

// writeBlockedRows keeps the released columns first. An authority of the first release fills only those.
func writeBlockedRows(g *show.Grid, scopes []*pb.ClosedState) {
	g.Row("SCOPE", "STATE", "EPOCH", "WHY", "CAUSE", "SINCE", "LAST HOLDER", "CALLS", "WAITING", "TURNED AWAY")
	for _, s := range scopes {
		c := s.GetClosure()
		if c == nil {
			g.Row(s.GetScope(), s.GetState(), s.GetEpoch(), s.GetReason())
			continue
		}
		calls := fmt.Sprint(len(c.GetCalls())) + show.Yes(len(c.GetUnreportedNodes()) > 0, " known", "")
		g.Row(s.GetScope(), s.GetState(), s.GetEpoch(), s.GetReason(), c.GetCause(), show.When(c.GetSince()), show.Holder(c.GetLast().GetHolder()), calls, c.GetWaiting(), c.GetTurnedAway())
	}
}

// printUnknownCallAdvice names the calls without an outcome, with the command that settles them.
func printUnknownCallAdvice(a *cli.App, scopes []*pb.ClosedState) {
	for _, s := range scopes[:min(len(scopes), maxAdvisedScopes)] {
		if len(s.GetClosure().GetCalls()) > 0 {
			printScopeAdvice(a, s)
		}
	}
}

// printScopeAdvice says why s is closed, and gives the next step that `explain` gives.
func printScopeAdvice(a *cli.App, s *pb.ClosedState) {
	calls := s.GetClosure().GetCalls()
	for _, line := range describeClosure(s) {
		a.Say("%s", line)
	}
	for _, line := range adviseReopen(s, calls, s.GetClosure().GetSilentNodes()) {
		a.Say("%s", line)
	}
}

// printReopenCleanAdvice prints the one command that reopens the clean scopes, and no scope that closes later.
func printReopenCleanAdvice(a *cli.App, pattern string, scopes []*pb.ClosedState) {
	clean := slices.DeleteFunc(slices.Clone(scopes), func(s *pb.ClosedState) bool { return !s.GetClosure().GetClean() })
	if len(clean) == 0 {
		return
	}
	if namesOneScope([]string{pattern}) {
		printScopeAdvice(a, clean[0])
		return
	}
	var last time.Time
	for _, s := range clean {
		if since := s.GetClosure().GetSince().AsTime(); since.After(last) {
			last = since
		}
	}
	a.Say("%d of %d had no request in flight, as far as their nodes have reported", len(clean), len(scopes))
	mayReopenAny := slices.ContainsFunc(clean, func(s *pb.ClosedState) bool { return !s.GetReopenDenied() })
	if !mayReopenAny {
		a.Say("%s", lease.AskOperator)
		return
	}
	a.Say("check the services, then: forgeyard reopen '%s' --closed-before %s%s --seen TEXT",
		pattern, last.Add(time.Microsecond).Format(time.RFC3339Nano), formatWithoutFlag(clean...))
}

func formatWithoutFlag(scopes ...*pb.ClosedState) string {
	var silent []string
	for _, s := range scopes {
		silent = append(silent, s.GetClosure().GetSilentNodes()...)
	}
	slices.Sort(silent)
	return show.Yes(len(silent) > 0, " --without "+strings.Join(slices.Compact(silent), ","), "")
}
