package convert

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/azure"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/buildkite"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/github"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/gitlab"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/jenkins"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

// Defaults of --wait and --keep-for. Six hours are the longest job on GitHub's own runners.
const (
	defaultWait    = 6 * time.Hour
	defaultKeepFor = 6 * time.Hour
)

// Command returns `forgeyard convert`.
func Command(a *cli.App) *cobra.Command {
	c := cli.NewParentCommand("convert", "Turn the concurrency settings of a CI system into a policy")
	c.Example = "  forgeyard convert github --tenant acme .github/workflows/*.yml"
	c.AddCommand(
		newSystemCommand(a, plan.GitHub, "`concurrency` of GitHub Actions", ".github/workflows/*.yml", github.Read),
		newGitLabCommand(a),
		newSystemCommand(a, plan.Buildkite, "the concurrency groups of Buildkite", ".buildkite/*.yml", buildkite.Read),
		newAzureCommand(a),
		newSystemCommand(a, plan.Jenkins, "`lock` and `disableConcurrentBuilds` of Jenkins", "Jenkinsfile jenkins.yaml", jenkins.Read),
		newScopeCommand(a),
	)
	return c
}

func newGitLabCommand(a *cli.App) *cobra.Command {
	modes := gitlab.ProcessModes{}
	c := newSystemCommand(a, plan.GitLab, "`resource_group` and `interruptible` of GitLab CI", ".gitlab-ci.yml ci/*.yml",
		func(p *plan.Plan, files []plan.File) error { return gitlab.Read(p, files, modes) })
	c.Flags().Func("process-mode", "process `mode` of all resource groups, or group=mode for one; can be repeated (default unordered)", modes.Set)
	return c
}

func newAzureCommand(a *cli.App) *cobra.Command {
	var locked []string
	c := newSystemCommand(a, plan.Azure, "`lockBehavior` and the exclusive locks of Azure Pipelines", "azure-pipelines.yml",
		func(p *plan.Plan, files []plan.File) error { return azure.Read(p, files, locked) })
	c.Flags().StringArrayVar(&locked, "locked-environment", nil,
		"`pattern` of environments that have an exclusive lock; can be repeated (default: those of stages with a lockBehavior)")
	return c
}

// conversion holds the flags that all systems have.
type conversion struct {
	system        plan.System
	read          func(*plan.Plan, []plan.File) error
	tenant        string
	wait, keepFor cli.Period
	jobs, strict  bool
}

func newSystemCommand(a *cli.App, system plan.System, what, example string, read func(*plan.Plan, []plan.File) error) *cobra.Command {
	v := &conversion{system: system, read: read, wait: cli.Period{Longest: lease.MaxWait}, keepFor: cli.Period{Longest: 24 * time.Hour}}
	c := &cobra.Command{
		Use:   string(system) + " <file>...",
		Short: "Convert " + what,
		Args:  cobra.ArbitraryArgs,
		Long: "Convert " + what + ".\n\n" +
			"It prints the policy section for the authority, and below it the line of `forgeyard run` for\n" +
			"each job. The lines have --confine, which fences the job. Standard error lists settings that change\n" +
			"their meaning or were not converted, and work that is not fenced. It exits with 1 if it has left a\n" +
			"lock out. It changes no file and needs no authority.",
		Example: fmt.Sprintf("  forgeyard convert %s --tenant acme %s", system, example),
		RunE: func(_ *cobra.Command, names []string) error {
			result, err := v.convertFiles(names)
			if err != nil {
				return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
			}
			return v.printResultAndNotes(a, result)
		},
	}
	f := c.Flags()
	f.StringVar(&v.tenant, "tenant", "", "`tenant` of the scopes (required)")
	f.Var(&v.wait, "wait", "how long a job waits for its scope (default 6h)")
	f.Var(&v.keepFor, "keep-for", "how long a pipeline keeps its scope between two of its runs (default 6h)")
	f.BoolVar(&v.jobs, "jobs", false, "print only the lines of the jobs, ready to copy")
	f.BoolVar(&v.strict, "strict", false, "exit with 1 if any setting changes its meaning, or was not converted")
	return c
}

func (v *conversion) convertFiles(names []string) (plan.Result, error) {
	if v.tenant == "" {
		return plan.Result{}, errors.New("--tenant: must be given, for example --tenant acme")
	}
	if err := scope.CheckTenant(v.tenant); err != nil {
		return plan.Result{}, fmt.Errorf("--tenant: %w", err)
	}
	if v.wait.Given && v.wait.Time == 0 || v.keepFor.Given && v.keepFor.Time == 0 {
		return plan.Result{}, errors.New("--wait and --keep-for: must be longer than 0")
	}
	files, err := readFiles(names)
	if err != nil {
		return plan.Result{}, err
	}
	p := &plan.Plan{System: v.system, Tenant: v.tenant, Wait: cmp.Or(v.wait.Time, defaultWait), KeepFor: cmp.Or(v.keepFor.Time, defaultKeepFor)}
	if err := v.read(p, skipEmptyFiles(p, files)); err != nil {
		return plan.Result{}, err
	}
	return p.Result()
}

func (v *conversion) printResultAndNotes(a *cli.App, r plan.Result) error {
	if err := v.writeResult(a, r); err != nil {
		return err
	}
	for _, n := range r.Notes {
		a.Say("%s: %s", n.Position, n.Text)
	}
	if len(r.Policy.Rules) == 0 {
		a.Say("the files have no concurrency setting of %s that can be converted", v.system)
	}
	if len(r.LeftOutLocks) > 0 {
		return &cli.ExitError{Code: 1, Text: describeLeftOutLocks(r.LeftOutLocks)}
	}
	if v.strict && len(r.Notes) > 0 {
		return &cli.ExitError{Code: 1, Text: fmt.Sprintf("--strict: differences: %d", len(r.Notes))}
	}
	return nil
}

func describeLeftOutLocks(at []plan.Position) string {
	var places []string
	for _, position := range at {
		places = append(places, position.String())
	}
	return "these locks were not converted: " + strings.Join(places, ", ") +
		". The lines above do not keep their jobs apart, so leave those settings in the files, or write their lines yourself"
}

func (v *conversion) writeResult(a *cli.App, r plan.Result) error {
	if a.Output != cli.TableFormat {
		return a.PrintValue(r)
	}
	text, err := r.YAML()
	if err != nil {
		return err
	}
	if v.jobs {
		text = r.Advice() + r.Jobs("")
	}
	_, err = fmt.Fprint(a.Out, text)
	return err
}

// newScopeCommand returns the command that converted jobs call for a name that is only known at run
// time.
func newScopeCommand(a *cli.App) *cobra.Command {
	c := &cobra.Command{
		Use:   "scope <tenant> <system> <type> <part>...",
		Short: "Print the scope for a name of a CI system",
		Args:  cobra.MinimumNArgs(4),
		Long: "Print the scope for a group, a resource or an environment of a CI system. The converted jobs\n" +
			"call it for names that are only known in a run. Any text gives a valid scope.",
		Example: `  forgeyard convert scope acme github group "$GITHUB_REPOSITORY" "ci-$GITHUB_REF"`,
		RunE: func(_ *cobra.Command, args []string) error {
			system := plan.System(args[1])
			s, err := system.Scope(args[0], args[2], args[3:]...)
			switch {
			case !slices.Contains(plan.Systems(), system):
				err = fmt.Errorf("system %q: must be one of %v", system, plan.Systems())
			case args[3] == "": // all projects would share one scope
				err = fmt.Errorf("argument 4 is empty; run this in a job of %s, which sets its variable", system)
			}
			if err != nil {
				return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
			}
			return a.PrintScope(s)
		},
	}
	// A branch can be called --help, or begin with a typographic dash.
	c.Flags().SetInterspersed(false)
	c.Annotations = map[string]string{cmdline.WrapperAnnotation: "yes"}
	return c
}
