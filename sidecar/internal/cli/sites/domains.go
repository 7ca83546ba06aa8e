package sites

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/text/usertext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// warningsTimeout is how long `domains` waits for the warnings, after it has printed the table. The
// authority waits two seconds for other sites.
const warningsTimeout = 3 * time.Second

const (
	reasonHelp  = "reason for the audit log"
	offlineHelp = "do not contact the other site, because the sites exchange messages as files"
)

func newDomainsCommand(a *cli.App) *cobra.Command {
	cmd := cli.NewParentCommand("domains [pattern]", "Show which site owns which scopes")
	cmd.Long = "A domain is one scope, or a pattern that ends with its only *. The most specific domain decides which\n" +
		"site owns a scope. Its standby is the one other site that may take it over.\n\n" +
		"With a scope or a pattern, the list has the domain that covers it, and those inside it. Warnings on\n" +
		"standard error say what would go wrong after a takeover."
	cmd.Example = "  forgeyard domains\n  forgeyard domains acme/environment:prod\n" +
		"  forgeyard domains standby 'acme/*' --site west --reason 'second data centre'"
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 || (isNotFileName(args[0]) && isLikelyCommandName(args[0])) {
			return nil
		}
		return checkOnePatternArgument(cmd, args)
	}
	unknown := cmd.RunE
	cmd.Annotations, cmd.RunE = nil, func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 && isLikelyCommandName(args[0]) {
			return newUsageError("a pattern names its tenant, as 'acme/*' does, and there is %v", unknown(cmd, args))
		}
		return withSiteClient(a, func(c client) error { return listDomains(cmd.Context(), a, c, strings.Join(args, "")) })
	}
	cmdline.AddCommandGroup(cmd, "Before a disaster", cli.FindsOwner(newStandbyCommand(a)))
	cmdline.AddCommandGroup(cmd, "After a takeover", cli.FindsOwner(newOpenDomainsCommand(a)), cli.NoRedirect(newOverlapCommand(a)))
	cmdline.AddCommandGroup(cmd, "Exchange messages as files", cli.NoRedirect(newQuestionCommand(a)), cli.NoRedirect(newAnswerCommand(a)), cli.NoRedirect(newLearnCommand(a)))
	return cmd
}

// isLikelyCommandName reports whether an argument is rather a command than a pattern.
func isLikelyCommandName(arg string) bool { return arg != "" && !strings.ContainsAny(arg, "/*") }

func listDomains(ctx context.Context, a *cli.App, c client, pattern string) error {
	list, err := c.ListDomains(ctx, &pb.ListDomainsRequest{Pattern: pattern})
	if err != nil {
		return err
	}
	err = a.Print(list, func(g *show.Grid) {
		switch {
		case list.GetSite() == "":
			g.Line(noSiteText)
		case len(list.GetDomains()) == 0:
			g.Line("%s knows no other site, and owns every scope. Add one with `forgeyard sites add`.", list.GetSite())
		default:
			writeDomainRows(g, list.GetDomains()...)
		}
	})
	if err == nil && slices.ContainsFunc(list.GetDomains(), func(d *pb.Domain) bool { return d.GetStandby() != "" }) {
		printDomainWarnings(ctx, a, c, list.GetDomains())
	}
	return err
}

func writeDomainRows(g *show.Grid, domains ...*pb.Domain) {
	g.Header("DOMAIN", "SITE", "STANDBY", "GENERATION", "STATE")
	for _, d := range domains {
		g.Row(d.GetPattern(), d.GetSite(), d.GetStandby(), d.GetGeneration(), d.GetState())
	}
}

// printDomainWarnings prints the warnings about these domains. The list is right without them, so
// it never fails.
func printDomainWarnings(ctx context.Context, a *cli.App, c client, listed []*pb.Domain) {
	ctx, cancel := context.WithTimeout(ctx, warningsTimeout)
	defer cancel()
	list, err := c.ListDomainWarnings(ctx, &pb.ListDomainWarningsRequest{})
	if status.Code(err) == codes.DeadlineExceeded {
		a.Say("policies and nodes were not compared: the authority has not responded within %s", warningsTimeout)
	} else if err != nil {
		a.Say("policies and nodes were not compared: %s", status.Convert(err).Message())
	}
	for _, w := range list.GetWarnings() {
		if slices.ContainsFunc(listed, func(d *pb.Domain) bool { return d.GetPattern() == w.GetPattern() }) {
			a.Say("warning: %s: %s", w.GetPattern(), w.GetText())
		}
	}
}

func newStandbyCommand(a *cli.App) *cobra.Command {
	var none bool
	r := &pb.NameStandbyRequest{}
	cmd := &cobra.Command{
		Use:   "standby <pattern>",
		Short: "Set or remove the standby: the site that may take over a domain",
		Long: "The pattern becomes a domain if it is not one yet. After an outage, the owner checks with its\n" +
			"standby before it grants leases. So remove the standby before you disconnect a site for long: the\n" +
			"owner then needs no check, and no site can take over the domain.",
		Example: "  forgeyard domains standby 'acme/*' --site west --reason 'second data centre'\n" +
			"  forgeyard domains standby 'acme/*' --none --reason 'no link until March'",
		Args: checkOnePatternArgument,
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Pattern, r.Site = args[0], usertext.Word(r.Site)
			if none == (r.Site != "") {
				return newUsageError("give either --site with the name of the standby, or --none")
			}
			return withSiteClient(a, func(c client) (err error) {
				var got *pb.DomainResponse
				if none {
					got, err = c.DismissStandby(cmd.Context(), &pb.DismissStandbyRequest{Pattern: r.GetPattern(), Reason: r.GetReason()})
				} else {
					got, err = c.NameStandby(cmd.Context(), r)
				}
				if err != nil {
					return err
				}
				sayUnchanged(a, got)
				return a.Print(got, func(g *show.Grid) { writeStandbyRows(g, got.GetDomain(), none, r.GetOffline()) })
			})
		},
	}
	cmd.Flags().StringVar(&r.Site, "site", "", "the `name` of the standby")
	cmd.Flags().BoolVar(&none, "none", false, "remove the standby")
	cmd.Flags().StringVar(&r.Reason, "reason", "", reasonHelp+" (required)")
	cmd.Flags().BoolVar(&r.Offline, "offline", false, offlineHelp)
	_ = cmd.MarkFlagRequired("reason")
	return cmd
}

// sayUnchanged passes on that a decision has changed nothing, and who has decided before.
func sayUnchanged(a *cli.App, response interface{ GetUnchanged() string }) {
	if text := response.GetUnchanged(); text != "" {
		a.Say("%s", text)
	}
}

func writeStandbyRows(g *show.Grid, d *pb.Domain, dismissed, offline bool) {
	writeDomainRows(g, d)
	switch standby := d.GetStandby(); {
	case standby == "":
	case dismissed:
		g.Line("Keep the link until `forgeyard domains` shows no standby. Without a link, begin with: forgeyard domains ask %s", standby)
	case offline:
		g.Line("%s can take it over once it has heard of it. Begin with: forgeyard domains ask %s", standby, standby)
	}
}

func newOpenDomainsCommand(a *cli.App) *cobra.Command {
	r := &pb.OpenDomainsRequest{}
	cmd := &cobra.Command{
		Use:   "open <pattern>",
		Short: "Reopen all scopes that a takeover has closed, after you have checked them",
		Long: "After a takeover, this site does not know the other one's requests in flight. So scopes\n" +
			"stay closed unless their policy says on_unclean_end: free. This opens them in all domains inside the\n" +
			"pattern, except those that were blocked or quarantined at the other site. `forgeyard reopen` opens single ones.\n\n" +
			"Freezes, ordinals and idempotency keys from after the last copy are lost. With --keys, `forgeyard once`\n" +
			"works again, and may repeat what has run there since.",
		Example: "  forgeyard domains open 'acme/*' --seen 'no deployment is running at the provider'",
		Args:    checkOnePatternArgument,
		RunE: func(cmd *cobra.Command, args []string) error {
			r.Pattern = args[0]
			return withSiteClient(a, func(c client) error {
				got, err := c.OpenDomains(cmd.Context(), r)
				if err != nil {
					return err
				}
				sayUnchanged(a, got)
				return a.Print(got, func(g *show.Grid) {
					writeDomainRows(g, got.GetDomains()...)
					if !r.GetKeys() && slices.ContainsFunc(got.GetDomains(), (*pb.Domain).GetKeysClosed) {
						g.Line("`forgeyard once` stays refused, because it could repeat what has run at the other site. Add --keys to allow it.")
					}
					c.writeClosedScopes(cmd.Context(), g, r.GetPattern())
				})
			})
		},
	}
	cmd.Flags().StringVar(&r.Seen, "seen", "", "what you have checked, and where (required)")
	cmd.Flags().BoolVar(&r.Keys, "keys", false, "also allow requests with an idempotency key again")
	_ = cmd.MarkFlagRequired("seen")
	return cmd
}

func newOverlapCommand(a *cli.App) *cobra.Command {
	var since string
	cmd := &cobra.Command{
		Use:   "overlap <pattern>",
		Short: "List what this site did after another one had taken its domain over",
		Long: "Use it at the site that was declared down, when it is back. It lists each lease of this site that\n" +
			"had not ended by then, with the requests that its node has reported. Nothing is merged: check each.",
		Example: "  forgeyard domains overlap 'acme/*'",
		Args:    checkOnePatternArgument,
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := parsePastTime("--since", since)
			if err != nil {
				return err
			}
			return withSiteClient(a, func(c client) error {
				got, err := c.ListOverlap(cmd.Context(), &pb.ListOverlapRequest{Pattern: args[0], Since: from})
				if err != nil {
					return err
				}
				if got.GetMore() {
					defer a.Say("leases or calls were left out; use a more specific pattern, or --since")
				}
				return a.Print(got, func(g *show.Grid) { writeOverlapRows(g, args[0], got) })
			})
		},
	}
	cmd.Flags().StringVar(&since, "since", "", "from this `time` on instead: "+timetext.LastHelp)
	return cmd
}

func writeOverlapRows(g *show.Grid, pattern string, got *pb.ListOverlapResponse) {
	if len(got.GetLeases()) == 0 {
		g.Line("This site has had no lease in %s since %s.", pattern, show.When(got.GetSince()))
		return
	}
	var calls []*pb.Effect
	g.Line("Leases that this site has had in %s since %s:", pattern, show.When(got.GetSince()))
	g.Header("SCOPE", "HOLDER", "NODE", "EPOCH", "ACQUIRED", "ENDED", "END", "CALLS")
	for _, row := range got.GetLeases() {
		l := row.GetLease()
		g.Row(l.GetScope(), show.Holder(l.GetHolder()), l.GetNode(), epoch.Epoch(l.GetEpoch()), show.When(l.GetAcquiredAt()), show.When(l.GetEndedAt()), l.GetEndReason(), len(row.GetEffects()))
		g.Job(l.GetOrigin())
		for _, reported := range row.GetEffects() {
			calls = append(calls, reported.GetEffect())
		}
	}
	if len(calls) == 0 {
		return
	}
	g.Line("")
	g.Header("EFFECT", "SCOPE", "EPOCH", "PROVIDER", "OPERATION", "STATE", "STARTED")
	for _, e := range calls {
		g.Row(e.GetId(), e.GetScope(), epoch.Epoch(e.GetEpoch()), e.GetProvider(), e.GetOperation(), e.GetState(), show.When(e.GetStartedAt()))
	}
}
