package sites

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/text/usertext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

func newTakeOverCommand(a *cli.App) *cobra.Command {
	var since string
	r := &pb.TakeOverRequest{}
	cmd := &cobra.Command{
		Use:   "take-over <pattern>",
		Short: "Take over the domains of a site that is down",
		Long: "Run it at the standby. It is safe only if no authority of the other site has reached its\n" +
			"database since --down-since. A partitioned site is not down: it keeps granting. Stop it first.\n\n" +
			"This site takes all domains inside the pattern whose standby it is, and grants when the leases of\n" +
			"the other site have expired. Scopes stay closed until an operator checks them, if their policy requires\n" +
			"that. Those that were blocked or quarantined at the other site are listed, and must be reopened one by one.\n" +
			"An owner that restarts while its standby is down resumes with the same command.\n\n" +
			"The exit code is 117 if it is rejected, for example because the other site responds.",
		Example: "  forgeyard take-over 'acme/*' --down-since 14:02 --reason 'power cut, confirmed at the site'\n" +
			"  forgeyard take-over '*' --down-since '5m ago' --reason 'fire' --dry-run",
		Args: checkOnePatternArgument,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			r.Pattern, r.From = args[0], usertext.Word(r.From)
			if r.DownSince, err = parsePastTime("--down-since", since); err != nil {
				return err
			}
			if r.DownSince == nil {
				return newUsageError("--down-since is empty: must be %s", timetext.LastHelp)
			}
			return withSiteClient(a, func(c client) error {
				got, err := c.TakeOver(cmd.Context(), r)
				if err != nil {
					return err
				}
				sayUnchanged(a, got)
				return a.Print(got, func(g *show.Grid) {
					writeTakeOverResult(g, r, got)
					writeClosedScopeRows(g, got.GetClosedScopes(), got.GetClosedScopeCount())
				})
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&since, "down-since", "", "when the other site went down (required): "+timetext.LastHelp)
	f.StringVar(&r.Reason, "reason", "", "reason and evidence, for the audit log (required)")
	f.StringVar(&r.From, "from", "", "the `site` that is down, if the pattern has domains of several")
	f.BoolVar(&r.Destroyed, "destroyed", false, "the other site will never grant in these domains again; they get no standby")
	f.BoolVar(&r.DryRun, "dry-run", false, "check and show everything, and change nothing")
	_ = cmd.MarkFlagRequired("down-since")
	_ = cmd.MarkFlagRequired("reason")
	return cmd
}

// writeTakeOverResult repeats what the operator has declared, and says what follows from it.
func writeTakeOverResult(g *show.Grid, r *pb.TakeOverRequest, got *pb.TakeOverResponse) {
	domains := got.GetDomains()
	if len(domains) == 0 {
		g.Line("There is nothing to take over in %s. `forgeyard domains` shows who owns what.", r.GetPattern())
		return
	}
	from, site := strings.Join(got.GetFrom(), " or "), domains[0].GetSite()
	g.Line("You say that no authority of %s has reached its database since %s. If %s is only cut off, stop it first.", from, show.When(r.GetDownSince()), from)
	if r.GetDestroyed() {
		g.Line("You say that %s will never grant in these domains again.", from)
	}
	if r.GetDryRun() {
		g.Line("This is a dry run, and nothing has changed. Without --dry-run, this would be the result:")
	}
	writeDomainRows(g, domains...)
	if pause := got.GetPause().AsDuration(); pause > 0 {
		g.Line("The leases of %s expire in %s; then %s grants.", from, show.ShortDuration(pause), site)
	}
	if !slices.ContainsFunc(domains, (*pb.Domain).GetScopesClosed) {
		return
	}
	g.Line("Environments, channels, migrations and the like stay closed until an operator has checked them.")
	writeCopyTimes(g, from, domains)
	if slices.ContainsFunc(domains, (*pb.Domain).GetKeysClosed) {
		g.Line("`forgeyard once` is refused for keys that are not known here, until you add --keys to the next command.")
	}
	g.Line("When %s grants, check what was in flight, and run:", site)
	g.Line("  forgeyard domains open %s --seen \"...\"", show.QuoteForShell(r.GetPattern()))
}

// writeCopyTimes says up to when this site has the state of the other one. Domains with the same time share a line.
func writeCopyTimes(g *show.Grid, from string, domains []*pb.Domain) {
	var times []string
	patterns := map[string][]string{}
	for _, d := range domains {
		until := ""
		if d.GetCopiedUntil() != nil {
			until = show.When(d.GetCopiedUntil())
		}
		if patterns[until] == nil {
			times = append(times, until)
		}
		patterns[until] = append(patterns[until], d.GetPattern())
	}
	for _, until := range times {
		in := strings.Join(patterns[until], ", ")
		if until == "" {
			g.Line("No freezes, drains, ordinals or idempotency keys were copied from %s for %s.", from, in)
		} else {
			g.Line("Freezes, drains, ordinals and idempotency keys of %s were copied up to %s for %s. Later ones are not known here.", from, until, in)
		}
	}
}
