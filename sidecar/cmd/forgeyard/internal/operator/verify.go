package operator

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/cmdline"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/show"
)

const (
	maxShownProblems = 20
	// minShownLag is the age from which lines that are not chained yet are mentioned.
	minShownLag = 5 * time.Second
)

func newVerifyAuditCommand(a *cli.App) *cobra.Command {
	r := &pb.VerifyAuditRequest{}
	cmd := &cobra.Command{
		Use: "verify", Short: "Verify the hash chain of the audit log", Args: cmdline.NoArgs,
		Long: "Compare each line of the audit log with its hash chain. The exit code is 1 if a line was\n" +
			"changed, deleted, inserted or moved. Keep the head that it prints outside the database:\n" +
			"with --head, a later run also finds that the end of the log was removed.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.AuthorityConn(func(conn grpc.ClientConnInterface) error {
				v, err := verifyAllPages(cmd.Context(), pb.NewAuditServiceClient(conn), r)
				if err != nil {
					return toOutdatedIfUnimplemented(err, "audit verify")
				}
				if err := a.Print(v, func(g *show.Grid) { writeVerifyResult(g, v) }); err != nil || v.GetIntact() {
					return err
				}
				return fmt.Errorf("the audit log was tampered with: %s", v.GetProblems()[0].GetDetail())
			})
		},
	}
	cmd.Flags().StringVar(&r.Head, "head", "", "head hash from an earlier run or from the authority's log; the chain must still contain it")
	return cmd
}

// verifyAllPages returns the last response, with the first problems of all pages.
func verifyAllPages(ctx context.Context, c pb.AuditServiceClient, r *pb.VerifyAuditRequest) (*pb.VerifyAuditResponse, error) {
	var problems []*pb.AuditProblem
	for {
		v, err := c.VerifyAudit(ctx, r)
		if err != nil {
			return nil, err
		}
		problems = append(problems, v.GetProblems()...)
		problems = problems[:min(len(problems), maxShownProblems)]
		if r.PageToken = v.GetNextPageToken(); r.PageToken == "" {
			v.Problems = problems
			return v, nil
		}
	}
}

func writeVerifyResult(g *show.Grid, v *pb.VerifyAuditResponse) {
	for _, p := range v.GetProblems() {
		g.Line("%s", p.GetDetail())
	}
	if more := v.GetProblemCount() - int64(len(v.GetProblems())); more > 0 {
		g.Line("and %d more", more)
	}
	g.Row("chain", show.Yes(v.GetIntact(), "intact", "broken"))
	g.Row("lines as written", v.GetLines())
	g.Row("problems", v.GetProblemCount())
	g.Row("head", v.GetHead())
	if lag := v.GetLag().AsDuration(); lag >= minShownLag {
		g.Line("note: the lines after %d are not chained yet, so they were not checked; the first is %s old", v.GetLastLine(), show.ShortDuration(lag))
	}
	if v.GetLateLines() > 0 {
		g.Line("note: %d lines were chained late, the last of them at %s. Unless that was an upgrade or an outage, the chain was rebuilt then",
			v.GetLateLines(), show.When(v.GetLateUntil()))
	}
	if line := v.GetLostBeforeLine(); line > 0 {
		g.Line("note: a restore or a failover has lost the lines before line %d; see `forgeyard audit --action audit-tail-lost`", line)
	}
}

// toOutdatedIfUnimplemented says which side to upgrade if the authority does not have a call.
func toOutdatedIfUnimplemented(err error, what string) error {
	if status.Code(err) == codes.Unimplemented {
		return &ability.OutdatedError{Side: ability.Authority, Unknown: what}
	}
	return err
}
