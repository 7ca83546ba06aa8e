package operator

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

// listMethod is a list method of the client's interface.
type listMethod[Q proto.Message, R cli.Page] func(pb.ConcurrencyServiceClient, context.Context, Q, ...grpc.CallOption) (R, error)

// makeListCommand makes cmd print all pages of a list. rows names its rows in the plural.
func makeListCommand[Q proto.Message, R cli.Page](a *cli.App, cmd *cobra.Command, rows string, request Q, method listMethod[Q, R], table func(*show.Grid, R)) *cobra.Command {
	var pages cli.Pages
	pages.Flags(cmd, rows)
	cmd.Args = cmdline.NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return a.Authority(func(c pb.ConcurrencyServiceClient) error {
			list, err := cli.ReadPages(cmd.Context(), pages, request, func(ctx context.Context, r Q, _ ...grpc.CallOption) (R, error) { return method(c, ctx, r) })
			if err != nil {
				return toOutdatedFilterError(cmd.Context(), c, scopeFilterOf(request), err)
			}
			if err := a.PrintList(pages, list, func(g *show.Grid) { table(g, list) }); err != nil {
				return err
			}
			if cli.Empty(list) {
				warnOfUnusedScope(a, cmd, c, scopeFilterOf(request))
			}
			return nil
		})
	}
	return cmd
}

// scopeFilterOf returns the filter scope of a request, if it has one.
func scopeFilterOf(request proto.Message) string {
	if r, ok := request.(interface{ GetScope() string }); ok {
		return r.GetScope()
	}
	return ""
}

// toOutdatedFilterError replaces the error with which an authority of the first release refuses a pattern
// as a malformed scope.
func toOutdatedFilterError(ctx context.Context, c pb.ConcurrencyServiceClient, filter string, refusal error) error {
	if status.Code(refusal) != codes.InvalidArgument || !strings.Contains(filter, "*") {
		return refusal
	}
	if st, err := c.GetStatus(ctx, &pb.GetStatusRequest{}); err != nil || slices.Contains(st.GetAbilities(), string(ability.ListFilters)) {
		return refusal
	}
	return &ability.OutdatedError{Side: ability.Authority, Unknown: "patterns in lists"}
}

// The help of the filters that several lists have.
const (
	scopeFilterHelp  = "only this scope, or the scopes that match a pattern such as 'acme/environment:eu-*'"
	tenantFilterHelp = "only this tenant"
	holderFilterHelp = "only this holder, such as deployment:web-42, or this kind of holder"
	searchFilterHelp = "only rows with this text in scope, holder, node or id"
)

// warnOfUnusedScope says when a list is empty because its scope or pattern is not known. It is only
// a hint, so it ignores other errors.
func warnOfUnusedScope(a *cli.App, cmd *cobra.Command, c pb.ConcurrencyServiceClient, filter string) {
	switch {
	case filter == "":
	case strings.Contains(filter, "*"):
		if list, err := c.ListLeases(cmd.Context(), &pb.ListLeasesRequest{Scope: filter, Ended: true, Limit: 1}); err == nil && cli.Empty(list) {
			a.Say("pattern %s: no lease is on record for a scope that matches it and that you can see; check the spelling", filter)
		}
	default:
		if _, err := c.ExplainScope(cmd.Context(), &pb.ExplainScopeRequest{Scope: filter}); status.Code(err) == codes.NotFound {
			a.Say("%s", formatNotFoundWithSuggestions(a, cmd, filter, err))
		}
	}
}

// formatNotFoundWithSuggestions returns the message for a scope that was not found, with known ones
// that are alike.
func formatNotFoundWithSuggestions(a *cli.App, cmd *cobra.Command, mistyped string, notFound error) string {
	text := status.Convert(notFound).Message()
	kind, _, _ := strings.Cut(mistyped, ":")
	known, _ := a.CompleteScopes(cmd, nil, kind+":")
	if close := findSimilarScopes(mistyped, known); len(close) > 0 {
		text += "; did you mean " + strings.Join(close, " or ") + "?"
	}
	return text
}
