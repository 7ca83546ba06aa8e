package operator

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/subject"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
)

// newGroupCommand makes the scope from its arguments. It needs neither the authority nor
// the sidecar.
func newGroupCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "group <tenant> <type>=<value>...", Short: "Print the scope of a workflow group", Args: cobra.MinimumNArgs(2),
		Long: "Print the scope of the workflow group for a project, environment, component or\n" +
			"branch, or for types of your own. The order of the arguments does not matter.",
		Example: `  forgeyard run --scope "$(forgeyard group acme project=shop branch=$BRANCH)" -- make test`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var parts []subject.Part
			for i, text := range args[1:] {
				typ, value, ok := strings.Cut(text, "=")
				if !ok { // it may be a secret: say where it is, not what
					return &cli.ExitError{Code: cli.ExitUsage, Text: fmt.Sprintf("argument %d: must read type=value, for example project=shop", i+2)}
				}
				parts = append(parts, subject.Part{Type: subject.Type(typ), Value: value})
			}
			s, err := subject.Group(args[0], parts...)
			if err != nil {
				return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
			}
			fmt.Fprintln(a.Out, s)
			return nil
		},
	}
}
