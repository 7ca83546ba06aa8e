package operator

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/show"
)

func newEvidenceCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "evidence <scope>",
		Short: "Show the requests that former holders of a blocked scope sent",
		Args:  cobra.ExactArgs(1),
		Long:  "Show the requests that former holders of a blocked scope sent.\n\n" + sidecarHelp,
		RunE: func(cmd *cobra.Command, args []string) error {
			return withBlockedScopes(a, func(c pb.ConcurrencyServiceClient) error {
				r, err := c.GetEvidence(cmd.Context(), &pb.GetEvidenceRequest{Scope: args[0]})
				if err != nil {
					return err
				}
				return a.Print(r, func(g *show.Grid) {
					writeEvidence(g, r.GetEvidence())
					writeVerdict(g, readEvidenceVerdict(r.GetEvidence()))
				})
			})
		},
	}
}

// readEvidenceVerdict returns nil for an open scope. The operator API puts the verdict into the evidence, and a
// sidecar puts it into the closure.
func readEvidenceVerdict(e *pb.Evidence) *pb.Verdict {
	return cmp.Or(e.GetVerdict(), e.GetScope().GetClosure().GetVerdict())
}

// pauseLeft returns for how long every node still counts as silent after a data loss, also a connected one.
func pauseLeft(status *pb.GetStatusResponse) time.Duration {
	return status.GetTimePauseRemaining().AsDuration().Round(time.Second)
}

func newReconcileCommand(a *cli.App) *cobra.Command {
	r := &pb.ReconcileScopeRequest{}
	var keep time.Duration
	cmd := &cobra.Command{
		Use:   "reconcile <scope>",
		Short: "Claim a blocked scope while you check it, and show the evidence",
		Long: "`forgeyard reopen` needs no claim. Use this command to keep other operators\n" +
			"from reopening the scope during a long check, or to stop the time of reopen_after\n" +
			"while remote work still runs. That time does not begin again when the claim ends.\n\n" +
			"Claim a blocked scope, and print the evidence. The claim has a new epoch, which\n" +
			"fences all former holders. Check the provider, then record the outcome of each\n" +
			"effect with `forgeyard resolve`. A quarantined scope needs the role\n" +
			"concurrency.admin. The claim ends after --for.",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r.CommandId = ulid.Make().String()
			r.Scope = args[0]
			r.KeepFor = durationpb.New(keep)
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				got, err := c.ReconcileScope(cmd.Context(), r)
				if err != nil {
					return err
				}
				return a.Print(got, func(g *show.Grid) {
					if again := got.GetAnswer().GetDetail(); again != "" {
						g.Line("%s: %s", r.GetScope(), again)
					}
					g.Line("you hold %s with epoch %d for %s", r.GetScope(), got.GetAnswer().GetEpoch(), show.Span(got.GetAnswer().GetLease().GetMaxRemaining()))
					writeEvidence(g, got.GetEvidence())
					writeReconcileNextSteps(g, got.GetEvidence())
				})
			})
		},
	}
	cmd.Flags().StringVar(&r.Reason, "reason", "", "reason for the audit log (required)")
	cmd.Flags().DurationVar(&keep, "for", lease.DefaultReconcileFor, fmt.Sprintf("how long to hold the scope, %s to %s", lease.MinReconcileFor, lease.MaxReconcileFor))
	_ = cmd.MarkFlagRequired("reason")
	return cmd
}

func newResolveCommand(a *cli.App) *cobra.Command {
	var effects, outcomes, seen []string
	var reopen, reason string
	var without []string
	cmd := &cobra.Command{
		Use:   "resolve <scope>",
		Short: "Record outcomes and reopen a scope that you claimed with reconcile",
		Long: "First claim the scope with `forgeyard reconcile`. Then give --effect ID,\n" +
			"--outcome succeeded|failed and --seen TEXT once for each effect, in this order.\n" +
			"--reopen TEXT describes the state that you found, and opens the scope. It is\n" +
			"rejected while an effect that needs an outcome has none. After a failover it is\n" +
			"also rejected while a node has not reported its effects. If a node will never\n" +
			"report, name it with --without NODE --reason TEXT.\n\n" +
			"Without a claim, use `forgeyard reopen`.",
		Example: "  forgeyard resolve acme/environment:prod --effect 01J.. --outcome failed --seen 'no deployment 42 at the provider' --reopen 'version 41 runs everywhere'",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			resolutions, err := buildResolutions(effects, outcomes, seen)
			if err != nil {
				return err
			}
			r := &pb.ResolveScopeRequest{
				CommandId:     ulid.Make().String(),
				Scope:         args[0],
				Resolutions:   resolutions,
				Reopen:        reopen != "",
				Seen:          reopen,
				WithoutReason: reason,
			}
			return a.Authority(func(c pb.ConcurrencyServiceClient) error {
				silent, err := readSilentNodes(cmd.Context(), c, r.GetScope(), without)
				if err != nil {
					return err
				}
				r.WithoutNodes, err = expandWithout(a, without, silent)
				if err != nil {
					return err
				}
				got, err := c.ResolveScope(cmd.Context(), r)
				if err != nil {
					return err
				}
				return a.Print(got, func(g *show.Grid) { g.Line("%s: %s", r.GetScope(), got.GetAnswer().GetDetail()) })
			})
		},
	}
	cmd.Flags().StringArrayVar(&effects, "effect", nil, "id of an effect; can be repeated")
	cmd.Flags().StringArrayVar(&outcomes, "outcome", nil, "its outcome: succeeded, failed, or unknown, which keeps its key refused")
	cli.CompleteWords(cmd, "outcome", effect.Succeeded, effect.Failed, effect.Unknown)
	cmd.Flags().StringArrayVar(&seen, "seen", nil, "what you found, and where")
	cmd.Flags().StringVar(&reopen, "reopen", "", "reopen the scope; describe the state that you found")
	cmd.Flags().StringSliceVar(&without, "without", nil, "after a data loss, do not wait for the report of these `nodes`, with * as a wildcard; needs --reason")
	cmd.Flags().StringVar(&reason, "reason", "", "with --without: why the reports of those nodes are not needed")
	return cmd
}

func checkOutcome(outcome string) error {
	if outcome != "succeeded" && outcome != "failed" && outcome != "unknown" {
		return cmdline.Usagef("--outcome %q: must be succeeded, failed or unknown", outcome)
	}
	return nil
}

// buildResolutions joins the flags that belong together.
func buildResolutions(effects, outcomes, seen []string) ([]*pb.Resolution, error) {
	if len(effects) != len(outcomes) || len(effects) != len(seen) {
		return nil, cmdline.Usagef("--effect is given %d times, --outcome %d times, --seen %d times: each effect needs one of each", len(effects), len(outcomes), len(seen))
	}
	var out []*pb.Resolution
	for i, id := range effects {
		if err := checkOutcome(outcomes[i]); err != nil {
			return nil, err
		}
		if seen[i] == "" {
			return nil, cmdline.Usagef("--seen \"\": must describe what you found")
		}
		out = append(out, &pb.Resolution{Effect: id, Outcome: outcomes[i], Seen: seen[i]})
	}
	return out, nil
}

// writeEvidence shows what former holders left behind.
func writeEvidence(g *show.Grid, e *pb.Evidence) {
	s := e.GetScope()
	g.Line("%s is %s (epoch %d)", s.GetScope(), s.GetState(), s.GetEpoch())
	if s.GetReason() != "" {
		g.Paragraph("  because: ", s.GetReason())
	}
	for _, h := range e.GetHolders() {
		text := show.Yes(h.GetPurpose() == "reconcile", "being reconciled", "held") + " by " + lease.MarkShared(show.Holder(h.GetHolder()), h.GetShared())
		if left := h.GetMaxRemaining(); left != nil {
			text += ", for " + show.Span(left) + " more"
		}
		g.Line("  %s", text)
	}
	writeUnsettledLeases(g, e.GetUnsettled())
	if len(e.GetSilentNodes()) > 0 {
		g.Line("\nnodes that have not reported since the data loss: %s", strings.Join(e.GetSilentNodes(), ", "))
	}
	note := show.Yes(e.GetComplete(), "", " (may be incomplete: effects that began after the last report of a node are missing)")
	writeFinishedEvidence(g, e)
	title := show.Yes(len(e.GetFinished()) > 0, "other effects reported", "effects reported")
	effects := listUnfinished(e)
	if len(effects) == 0 {
		g.Line("\n%s%s: none", title, note)
		return
	}
	g.Line("\n%s%s:", title, note)
	writeReportedEffects(g, effects)
}

func writeReportedEffects(g *show.Grid, effects []*pb.ReportedEffect) {
	g.Header("EFFECT", "EPOCH", "NODE", "PROVIDER", "OPERATION", "STATE", "STARTED", "RESOLUTION", "STATUS")
	for _, r := range effects {
		f := r.GetEffect()
		note := r.GetResolution().GetSeen()
		if note != "" {
			note = r.GetResolution().GetOutcome() + ": " + note + " (" + r.GetResolvedBy() + ")"
		}
		status := show.Yes(f.GetStatus() != 0, fmt.Sprint(f.GetStatus()), "")
		g.Row(f.GetId(), epoch.Epoch(f.GetEpoch()), f.GetNode(), f.GetProvider(), f.GetOperation(), f.GetState(), show.When(f.GetStartedAt()), note, status)
	}
}

// writeUnsettledLeases keeps the unclean ends apart from the clean ones that only wait for a reset.
func writeUnsettledLeases(g *show.Grid, unsettled []*pb.Lease) {
	var unclean []*pb.Lease
	for _, l := range unsettled {
		if isResetDue(l) {
			g.Line("  no reset has followed %s (epoch %d, ended %s)", show.Holder(l.GetHolder()), l.GetEpoch(), show.When(l.GetEndedAt()))
		} else {
			unclean = append(unclean, l)
		}
	}
	if len(unclean) == 0 {
		return
	}
	g.Line("\nleases with an unclean end:")
	g.Header("HOLDER", "NODE", "EPOCH", "ENDED", "WHY", "UNKNOWN EFFECTS", "NODE REPORT")
	for _, l := range unclean {
		g.Row(show.Holder(l.GetHolder()), l.GetNode(), epoch.Epoch(l.GetEpoch()), show.When(l.GetEndedAt()), formatEndReason(l), formatUnknownEffectCount(l), show.Yes(l.GetAccounted(), "complete", "missing"))
		g.Job(l.GetOrigin())
	}
}

// writeReconcileNextSteps prints the commands that follow a claim.
func writeReconcileNextSteps(g *show.Grid, e *pb.Evidence) {
	list := readChecklist(e.GetScope())
	required := list.ListRequired(nil)
	g.Line("\nCheck the provider. Then:")
	if len(required) > 0 {
		which := show.Yes(list.IsFinal, ": "+strings.Join(required, ", "), "")
		g.Line("  forgeyard resolve %s --effect ID --outcome OUTCOME --seen TEXT   (%d to resolve%s)", e.GetScope().GetScope(), len(required), which)
	}
	g.Line("  forgeyard resolve %s --reopen TEXT", e.GetScope().GetScope())
}
