package operator

import (
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

func newIdempotencyCommand(a *cli.App) *cobra.Command {
	r := &pb.ListIdempotencyRequest{}
	cmd := &cobra.Command{
		Use:   "idempotency",
		Short: "List requests with an idempotency key and their outcomes",
		Long: "List requests with an idempotency key. Requests without an outcome come first.\n" +
			"A request is unknown when the job or the node that executed it was lost. It is not\n" +
			"executed again until an operator records its outcome with\n" +
			"`forgeyard idempotency resolve`. `forgeyard audit <attempt>` shows earlier decisions.\n" +
			"With -o json, records with the same semantic_operation_id belong to one request\n" +
			"that was sent with several keys.",
	}
	cmd.Flags().StringVar(&r.State, "state", "", "only this state: in-progress, succeeded, failed-terminal or unknown")
	cli.CompleteWords(cmd, "state", idempotency.InProgress, idempotency.Succeeded, idempotency.FailedTerminal, idempotency.Unknown)
	cmd.Flags().StringVar(&r.Operation, "operation", "", "only this operation")
	cli.CompleteWords[string](cmd, "operation")
	cmd.Flags().StringVar(&r.Tenant, "tenant", "", tenantFilterHelp)
	cmd.AddCommand(newResolveKeyCommand(a))
	return makeListCommand(a, cmd, "requests", r, pb.ConcurrencyServiceClient.ListIdempotency,
		func(g *show.Grid, list *pb.ListIdempotencyResponse) { writeKeyRows(g, list.GetRecords()) })
}

func writeKeyRows(g *show.Grid, records []*pb.IdempotencyRecord) {
	g.Header("OPERATION", "SUBJECT", "KEY", "STATE", "RESULT", "NODE", "SINCE", "ATTEMPT")
	for _, r := range records {
		n := r.GetName()
		g.Row(n.GetTenant()+"/"+n.GetOperation(), n.GetSubject(), n.GetKey(), r.GetState(), r.GetRef(), r.GetNode(), show.When(r.GetBegunAt()), r.GetAttempt())
	}
	for _, r := range records {
		if r.GetLateState() != "" {
			g.Line("%s: its node reported on %s that it is %s: %s", r.GetAttempt(), show.When(r.GetLateAt()), r.GetLateState(), r.GetLateRef())
		}
		if r.GetResolvedBy() != "" {
			g.Line("%s: resolved by %s on %s: %s%s", r.GetAttempt(), r.GetResolvedBy(), show.When(r.GetResolvedAt()), r.GetSeen(), show.Yes(r.GetRerun(), "; a retry may execute it", ""))
		}
	}
}

// The values of --outcome.
const (
	outcomeSucceeded   = "succeeded"
	outcomeFailed      = "failed"
	outcomeNotExecuted = "not-executed"
)

func newResolveKeyCommand(a *cli.App) *cobra.Command {
	r := &pb.ResolveIdempotencyRequest{}
	outcome := ""
	cmd := &cobra.Command{
		Use:   "resolve <attempt>",
		Short: "Record the outcome of a request whose outcome is unknown",
		Long: "Record the outcome of a request. With succeeded or failed, every retry gets this\n" +
			"outcome as its response. With not-executed, the next retry executes the request.",
		Example: "  forgeyard idempotency resolve 01J.. --outcome succeeded --ref web-42 --seen 'web-42 runs everywhere'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch outcome {
			case outcomeSucceeded:
				r.State = string(idempotency.Succeeded)
			case outcomeFailed, outcomeNotExecuted:
				r.State, r.Rerun = string(idempotency.FailedTerminal), outcome == outcomeNotExecuted
			default:
				return cmdline.Usagef("--outcome %q: must be %s, %s or %s", outcome, outcomeSucceeded, outcomeFailed, outcomeNotExecuted)
			}
			r.Attempt = args[0]
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				got, err := c.ResolveIdempotency(cmd.Context(), r)
				if err != nil {
					return err
				}
				if got.GetRecord().GetSeen() != strings.TrimSpace(r.GetSeen()) {
					a.Say("nothing was changed: the same outcome was recorded before, so your text was not")
				}
				return a.Print(got, func(g *show.Grid) { writeKeyRows(g, []*pb.IdempotencyRecord{got.GetRecord()}) })
			})
		},
	}
	cmd.Flags().StringVar(&outcome, "outcome", "", "its outcome: succeeded, failed or not-executed (required)")
	cli.CompleteWords(cmd, "outcome", outcomeSucceeded, outcomeFailed, outcomeNotExecuted)
	cmd.Flags().StringVar(&r.Ref, "ref", "", "reference to its result, which every retry gets")
	cmd.Flags().StringVar(&r.Seen, "seen", "", "what you found, and where, for the audit log (required)")
	_ = cmd.MarkFlagRequired("outcome")
	_ = cmd.MarkFlagRequired("seen")
	return cmd
}
