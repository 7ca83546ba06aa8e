package sites

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/text/usertext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

const noSiteText = "This authority is no site, and owns every scope. Set site.name and site.key_file in its configuration to make it one."

func newSitesCommand(a *cli.App) *cobra.Command {
	cmd := cli.NewParentCommand("sites", "List the sites, or connect them")
	cmd.Long = "A site is one authority with a name and a key. Every scope belongs to exactly one site.\n" +
		"Without a command, this shows the name and the code of this site, and its last contact with the others."
	cmd.Example = "  forgeyard sites\n  forgeyard sites add west https://west.example:7401"
	unknown := cmd.RunE
	cmd.Annotations, cmd.RunE = nil, func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return unknown(cmd, args)
		}
		return withSiteClient(a, func(c client) error {
			list, err := c.ListSites(cmd.Context(), &pb.ListSitesRequest{})
			if err != nil {
				return err
			}
			return a.Print(list, func(g *show.Grid) { writeSiteRows(g, list) })
		})
	}
	cmd.AddCommand(newAddSiteCommand(a), newJoinSiteCommand(a), newRemoveSiteCommand(a))
	return cmd
}

func writeSiteRows(g *show.Grid, list *pb.ListSitesResponse) {
	if list.GetName() == "" {
		g.Line(noSiteText)
		return
	}
	g.Header("SITE", "ADDRESS", "CODE", "STATE")
	g.Row(list.GetName(), "", list.GetCode(), "this site")
	var notes []string
	for _, s := range list.GetSites() {
		state := "not heard yet"
		if s.GetHeardAt() != nil {
			age := show.ShortDuration(max(list.GetNow().AsTime().Sub(s.GetHeardAt().AsTime()), 0))
			state = show.Yes(s.GetSilent(), "not heard for "+age, "heard "+age+" ago")
		}
		g.Row(s.GetName(), s.GetAddress(), s.GetCode(), state)
		if why := s.GetFailure(); why != "" {
			notes = append(notes, s.GetName()+": "+state+"; the last try: "+why)
		} else if s.GetSilent() {
			notes = append(notes, s.GetName()+": "+state)
		}
	}
	for _, note := range notes {
		g.Line("%s", note)
	}
	if len(list.GetSites()) == 0 {
		g.Line("It knows no other site, and owns every scope. Add one with `forgeyard sites add`.")
	}
	if why := list.GetWaits(); why != "" {
		g.Line("%s serves no node at the moment: %s", list.GetName(), why)
	}
}

func newAddSiteCommand(a *cli.App) *cobra.Command {
	var code string
	cmd := &cobra.Command{
		Use:   "add <name> <url>",
		Short: "Add another site, or store its new address or key",
		Long: "The URL is that of the other site's operator API. Its code is the fingerprint of its key:\n" +
			"`forgeyard sites` shows it there. Without --code, this shows the code of the server at the\n" +
			"URL, and stores nothing. On a terminal it asks you instead.\n\n" +
			"With the first other site, this one becomes the owner of all scopes. The other site then joins\n" +
			"with the command that this one prints.",
		Example: "  forgeyard sites add west https://west.example:7401",
		Args:    requireArguments("the name of the other site", "its URL"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := &pb.MeetSiteRequest{Name: usertext.Word(args[0]), Address: usertext.Term(args[1]), Code: usertext.Term(code)}
			return withSiteClient(a, func(c client) error { return addSite(cmd.Context(), a, c, r) })
		},
	}
	cmd.Flags().StringVar(&code, "code", "", "the code of the other site, as it shows it itself")
	return cmd
}

func addSite(ctx context.Context, a *cli.App, c client, r *pb.MeetSiteRequest) error {
	met, err := c.AddSite(ctx, r)
	if err == nil && !met.GetStored() && a.Output == cli.TableFormat && cli.IsTerminal(a.In) && cli.IsTerminal(a.Err) {
		if !promptYesNo(a, "The site at %s has the code %s.\nDoes `forgeyard sites` at %s show the same? [y/N] ", r.GetAddress(), met.GetCode(), r.GetName()) {
			return &cli.ExitError{Code: cli.ExitRefused, Text: "nothing was stored"}
		}
		r.Code = met.GetCode()
		met, err = c.AddSite(ctx, r)
	}
	if err != nil {
		return err
	}
	return a.Print(met, func(g *show.Grid) { writeAddSiteResult(g, r, met, c.siteURL(met.GetOwnName())) })
}

func writeAddSiteResult(g *show.Grid, r *pb.MeetSiteRequest, met *pb.MeetSiteResponse, ownAddress string) {
	other, own := r.GetName(), met.GetOwnName()
	switch {
	case !met.GetStored():
		g.Line("The site at %s has the code %s. Nothing was stored.", r.GetAddress(), met.GetCode())
		g.Line("If `forgeyard sites` at %s shows the same code, type here:", other)
		g.Line("  forgeyard sites add %s %s --code %s", other, r.GetAddress(), met.GetCode())
		return
	case met.GetJoined():
		g.Line("%s knows %s. If %s does not know %s yet, type there:", own, other, other, own)
		g.Line("  forgeyard sites add %s %s --code %s", own, ownAddress, met.GetOwnCode())
	default:
		g.Line("%s knows %s. After joining, %s owns only what it was given.", own, other, other)
		g.Line("If it grants leases today, hand their scopes over first: forgeyard handover 'TENANT/*' --to %s --reason \"...\"", other)
		g.Line("Then type at %s:", other)
		g.Line("  forgeyard sites join %s %s %s", own, ownAddress, met.GetOwnCode())
	}
	g.Line("Change the URL if %s reaches %s at another one.", other, own)
}

// siteURL is the URL at which this command has reached the site.
func (c client) siteURL(site string) string {
	conn, ok := c.conn.(interface{ Target() string })
	if !ok {
		return "URL-OF-" + strings.ToUpper(site)
	}
	return "https://" + conn.Target()[strings.LastIndex(conn.Target(), "/")+1:]
}

// promptYesNo takes everything but a yes for a no.
func promptYesNo(a *cli.App, question string, args ...any) bool {
	_, _ = io.WriteString(a.Err, safetext.Lines(fmt.Sprintf(question, args...)))
	line, _ := bufio.NewReader(a.In).ReadString('\n')
	answer := strings.ToLower(strings.TrimSpace(line))
	return answer == "y" || answer == "yes"
}

func newJoinSiteCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "join <name> <url> <code>",
		Short: "Join the site that has added this one",
		Long: "`forgeyard sites add` at the other site prints this command. From then on this site owns only the\n" +
			"domains that it was given. It is rejected while this site has leases, freezes, reservations,\n" +
			"ordinals or idempotency keys elsewhere: hand those scopes over to this site first.",
		Args: requireArguments("the name of the other site", "its URL", "its code, which `forgeyard sites` shows there,"),
		RunE: func(cmd *cobra.Command, args []string) error {
			r := &pb.MeetSiteRequest{Name: usertext.Word(args[0]), Address: usertext.Term(args[1]), Code: usertext.Term(args[2])}
			if r.Code == "" {
				return newUsageError("the code is empty: must be the one that `forgeyard sites` shows at %s", r.Name)
			}
			return withSiteClient(a, func(c client) error {
				met, err := c.JoinSite(cmd.Context(), r)
				if err != nil {
					return err
				}
				return a.Print(met, func(g *show.Grid) {
					g.Line("%s has joined %s, and owns only what it is given. `forgeyard domains` shows who owns what.", met.GetOwnName(), r.GetName())
				})
			})
		},
	}
}

func newRemoveSiteCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "remove <name>",
		Short: "Remove a site that is neither owner nor standby of a domain",
		Long:  "It is rejected while that site owns a domain or is the standby of one. The other site is not told.",
		Args:  requireArguments("the name of the other site"),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := usertext.Word(args[0])
			return withSiteClient(a, func(c client) error {
				done, err := c.RemoveSite(cmd.Context(), &pb.RemoveSiteRequest{Name: name})
				if err != nil {
					return err
				}
				return a.Print(done, func(g *show.Grid) { g.Line("%s is removed.", name) })
			})
		},
	}
}
