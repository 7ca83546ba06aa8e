package operator

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// parsePeriod reads the flags --since and --until. It returns nil for an empty one.
func parsePeriod(sinceText, untilText string, now time.Time) (since, until *timestamppb.Timestamp, _ error) {
	if sinceText != "" {
		start, err := timetext.LastStart(sinceText, untilText, now)
		if err != nil {
			return nil, nil, &cli.ExitError{Code: cli.ExitUsage, Text: fmt.Sprintf("--since %v", err)}
		}
		since = timestamppb.New(start)
	}
	if untilText != "" {
		end, err := timetext.LastEnd(sinceText, untilText, now)
		if err != nil {
			return nil, nil, &cli.ExitError{Code: cli.ExitUsage, Text: fmt.Sprintf("--until %v", err)}
		}
		until = timestamppb.New(end)
	}
	if since != nil && until != nil && !since.AsTime().Before(until.AsTime()) {
		text := fmt.Sprintf("--since %q is %s, which is not before --until %q, %s. No row can match: swap or correct them",
			sinceText, show.When(since), untilText, show.When(until))
		return nil, nil, &cli.ExitError{Code: cli.ExitUsage, Text: text}
	}
	return since, until, nil
}

// printPeriod shows how --since and --until were parsed. rows names the rows of the list.
func printPeriod(a *cli.App, rows string, since, until *timestamppb.Timestamp) {
	if a.Output == cli.TableFormat && (since != nil || until != nil) {
		a.Say("%s from %s until %s", rows, cmp.Or(show.When(since), "the start"), cmp.Or(show.When(until), "now"))
	}
}
