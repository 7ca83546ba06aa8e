package operator

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/host/buildinfo"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

// The exit codes of doctor. 1, 2, 116 and 117 mean what they mean for every command.
const (
	exitWarning  = 3 // `doctor`: the worst result is a warning
	exitUnknown  = 4 // `doctor`: a check could not run, and none is critical
	exitCritical = 5 // `doctor`: a check is critical
)

const doctorExits = `Exit codes:
  0    every check passes
  3    warning: an operator must act, during working hours
  4    a check could not run
  5    critical: a guarantee is at risk, or the authority cannot work
  116  the authority did not respond
  117  the authority rejected the token`

func newDoctorCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:         "doctor",
		Short:       "Run the health checks, and show the next step for each problem",
		Args:        cmdline.NoArgs,
		Annotations: map[string]string{cli.EndAnnotation: doctorExits},
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.AuthorityConn(func(conn grpc.ClientConnInterface) error {
				r, err := pb.NewDoctorServiceClient(conn).RunChecks(cmd.Context(), &pb.RunChecksRequest{Software: buildinfo.Software("forgeyard")})
				if err != nil {
					return err
				}
				if err := a.Print(r, func(g *show.Grid) { writeDoctorReport(g, r) }); err != nil {
					return err
				}
				return exitErrorForSeverity(r.GetSeverity())
			})
		},
	}
}

// exitErrorForSeverity counts a severity that this version does not know as unknown.
func exitErrorForSeverity(severity string) error {
	switch severity {
	case "ok":
		return nil
	case "warning":
		return &cli.ExitError{Code: exitWarning}
	case "critical":
		return &cli.ExitError{Code: exitCritical}
	}
	return &cli.ExitError{Code: exitUnknown}
}

// writeDoctorReport prints the findings after the table, so that they are what a terminal shows last.
func writeDoctorReport(g *show.Grid, r *pb.RunChecksResponse) {
	g.Header("RESULT", "CHECK", "SUMMARY")
	failed := 0
	for _, c := range r.GetChecks() {
		g.Row(show.Yes(c.GetIgnored(), "off", c.GetSeverity()), c.GetId(), c.GetSummary())
		if c.GetSeverity() != "ok" {
			failed++
		}
	}
	g.Line("")
	g.Header("REPLICA", "SOFTWARE", "UP SINCE")
	for _, v := range r.GetReplicas() {
		g.Row(show.Yes(v.GetName() == "", v.GetId(), v.GetName())+show.Yes(v.GetAnswering(), " (this one)", ""), v.GetSoftware(), show.When(v.GetStartedAt()))
	}
	if s := r.GetStore(); s.GetTimePauseRemaining() != nil {
		g.Line("")
		g.Line("Expiry pause (%s): for up to %s, the checks expect no lease to expire.", s.GetTimePauseCause(), s.GetTimePauseRemaining().AsDuration().Round(time.Second))
	}
	for _, c := range r.GetChecks() {
		writeFindingLines(g, c)
	}
	g.Line("")
	g.Line("%s Checked at %s.", show.Yes(failed == 0, "Every check passes.", fmt.Sprintf("Checks that do not pass: %d of %d.", failed, len(r.GetChecks()))), show.When(r.GetCheckedAt()))
}

// writeFindingLines does not repeat the advice of the finding before.
func writeFindingLines(g *show.Grid, c *pb.CheckResult) {
	findings := c.GetFindings()
	if len(findings) > 0 {
		g.Line("")
	}
	for i, f := range findings {
		g.Paragraph("", fmt.Sprintf("%s %s: %s", f.GetSeverity(), c.GetId(), f.GetEvidence()))
		if i == 0 || findings[i-1].GetAdvice() != f.GetAdvice() {
			g.Paragraph("    ", f.GetAdvice())
		}
		g.Line("    $ %s", f.GetCommand())
	}
	if n := c.GetMoreFindings(); n > 0 {
		g.Line("%s: and %d more.", c.GetId(), n)
	}
}
