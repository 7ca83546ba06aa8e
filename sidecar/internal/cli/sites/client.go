package sites

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// Commands returns `forgeyard sites`, `domains`, `handover` and `take-over`.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{cli.NoRedirect(newSitesCommand(a)), cli.ListsAnySite(newDomainsCommand(a)), cli.FindsOwner(newHandoverCommand(a)), cli.NoRedirect(newTakeOverCommand(a))}
}

// client is the service of one authority.
type client struct {
	pb.SiteServiceClient
	conn grpc.ClientConnInterface
}

// withSiteClient runs f with a client of the authority, and gives a refusal its exit code.
func withSiteClient(a *cli.App, f func(client) error) error {
	var refused bool
	err := a.AuthorityConn(func(conn grpc.ClientConnInterface) error {
		err := f(client{pb.NewSiteServiceClient(retryingConn{conn, a}), conn})
		refused = status.Code(err) == codes.FailedPrecondition
		return err
	})
	if err != nil && refused {
		return &cli.ExitError{Code: cli.ExitRefused, Text: err.Error()}
	}
	return err
}

// A replica that has just started, or was held up, needs some seconds to learn whether its site was down.
const siteWaitRetryPause, siteWaitMaxTries = 500 * time.Millisecond, 30

// retryingConn retries a call while the site waits. Calls about sites are idempotent.
type retryingConn struct {
	grpc.ClientConnInterface
	app *cli.App
}

func (p retryingConn) Invoke(ctx context.Context, method string, request, answer any, opts ...grpc.CallOption) error {
	for try := 1; ; try++ {
		err := p.ClientConnInterface.Invoke(ctx, method, request, answer, opts...)
		if try == siteWaitMaxTries || !slices.ContainsFunc(status.Convert(err).Details(), isSiteWaitsDetail) {
			return err
		}
		if try == 1 {
			p.app.Say("%s; trying again", status.Convert(err).Message())
		}
		if err := sleep(ctx, siteWaitRetryPause); err != nil {
			return err
		}
	}
}

func isSiteWaitsDetail(detail any) bool {
	a, ok := detail.(*pb.Answer)
	return ok && a.GetReason() == string(lease.SiteWaits)
}

func sleep(ctx context.Context, d time.Duration) error {
	timer := clock.System().NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C():
		return nil
	}
}

func newUsageError(format string, args ...any) error {
	return &cli.ExitError{Code: cli.ExitUsage, Text: fmt.Sprintf(format, args...)}
}

// requireArguments accepts as many as there are names, and names the first one that is missing.
func requireArguments(names ...string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		switch {
		case len(args) < len(names):
			return newUsageError("%s is missing: %s", names[len(args)], c.UseLine())
		case len(args) > len(names):
			return newUsageError("too many arguments: %s", c.UseLine())
		}
		return nil
	}
}

// checkOnePatternArgument accepts one argument, unless the shell has put the names of files in the
// place of a pattern.
func checkOnePatternArgument(c *cobra.Command, args []string) error {
	if len(args) > 0 && !slices.ContainsFunc(args, isNotFileName) {
		const named = 3
		return newUsageError("%q: the shell has replaced a * by the names of files. Put the pattern in single quotes, as in 'acme/*'", args[:min(len(args), named)])
	}
	if len(args) == 1 && strings.TrimSpace(args[0]) == "" {
		return newUsageError("the pattern is empty: must be one scope or end with its only *, as 'acme/*' does")
	}
	return requireArguments("the pattern")(c, args)
}

// isNotFileName is true for every scope, even if a file has its name.
func isNotFileName(arg string) bool {
	_, err := os.Lstat(arg)
	return err != nil || strings.ContainsAny(arg, "*:")
}

// parsePastTime reads the value of a flag. It returns nil for one that was not given.
func parsePastTime(flag, text string) (*timestamppb.Timestamp, error) {
	if text == "" {
		return nil, nil
	}
	t, err := timetext.Last(text, clock.System().Now())
	if err != nil {
		return nil, newUsageError("%s %v", flag, err)
	}
	return timestamppb.New(t), nil
}

func formatCount(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
