package main

import (
	"errors"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/archtest"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// ourCommands are those of this program in a text: a span of code, or a line of a
// block.
var ourCommands = regexp.MustCompile("(?m)(?:`|^ *)(forgeyard [^`\n]+)")

// TestDeploymentCommandsOfTheManualAreComplete: one that is shown with a flag has all
// that it needs. One without flags may just be named.
func TestDeploymentCommandsOfTheManualAreComplete(t *testing.T) {
	t.Parallel()
	for file, least := range map[string]int{
		"docs/team.md": 5, "docs/operate/deploy.md": 3, "docs/operate/upgrade.md": 2, "docs/operate/nodes.md": 2, "docs/operate/sites.md": 5,
		"docs/troubleshooting.md": 3, "docs/install.md": 1, "deploy/runbook/README.md": 20,
	} {
		text, err := os.ReadFile("../../../" + file)
		require.NoError(t, err)
		found := ourCommands.FindAllStringSubmatch(string(text), -1)
		require.GreaterOrEqual(t, len(found), least, file)
		for _, m := range found {
			requireComplete(t, m[1])
		}
	}
}

func requireComplete(t *testing.T, line string) {
	t.Helper()
	exectest.SkipIfShort(t)
	line, _, _ = strings.Cut(line, " | ")  // the shell must not start the rest of a pipeline
	line, _, _ = strings.Cut(line, " -- ") // a wrapped command may continue on the next line
	words, err := exec.Command("sh", "-c", `forgeyard() { printf '%s\n' "$@"; }; `+line).Output()
	require.NoError(t, err, line)
	root := newRootCommand(&cli.App{})
	c, rest, err := root.Find(cli.ApplyGrammar(root, strings.Split(strings.TrimSpace(string(words)), "\n")))
	require.NoError(t, err, line)
	if err := c.ParseFlags(rest); !errors.Is(err, pflag.ErrHelp) {
		require.NoError(t, err, line)
	}
	if c.Annotations[cmdline.ParentAnnotation] != "" {
		require.Empty(t, c.Flags().Args(), "%s: no such command", line)
	}
	given := 0
	c.Flags().Visit(func(*pflag.Flag) { given++ })
	if given > 0 {
		require.NoError(t, c.ValidateRequiredFlags(), line)
		require.NoError(t, c.ValidateArgs(c.Flags().Args()), line)
	}
}

var (
	shellBlock = regexp.MustCompile("(?ms)^ *```sh$(.*?)^ *```$")
	quoted     = regexp.MustCompile(`"[^"]*"|'[^']*'`)
	// ourCalls are calls of this program anywhere in a script, up to the command that
	// they run or the end of theirs.
	ourCalls = regexp.MustCompile(`(?:^|[\s("'` + "`" + `])forgeyard ([a-z][^|;&()\n` + "`" + `]*)`)
)

// TestCommandsOfTheManualExist with each flag that is shown. Values are those of a run of
// the example, so that nothing is parsed.
func TestCommandsOfTheManualExist(t *testing.T) {
	t.Parallel()
	pages, err := archtest.Documents("../../..")
	require.NoError(t, err)
	flags := 0
	for page, text := range pages {
		if strings.HasPrefix(page, "deploy/") {
			continue
		}
		for _, block := range shellBlock.FindAllStringSubmatch(text, -1) {
			script := quoted.ReplaceAllStringFunc(strings.ReplaceAll(block[1], "\\\n", " "), func(s string) string {
				if strings.Contains(s, "forgeyard ") {
					return s
				}
				return "x"
			})
			for _, m := range ourCalls.FindAllStringSubmatch(script, -1) {
				flags += requireFlags(t, page, m[1])
			}
		}
	}
	require.Greater(t, flags, 100)
}

// requireFlags checks a call and returns how many flags it has.
func requireFlags(t *testing.T, page, call string) (flags int) {
	t.Helper()
	call, _, _ = strings.Cut(call, " -- ")
	c, rest, err := newRootCommand(&cli.App{}).Find(strings.Fields(call))
	require.NoError(t, err, "%s: forgeyard %s", page, call)
	for _, word := range rest {
		if name, ok := strings.CutPrefix(word, "--"); ok && name != "" {
			name, _, _ = strings.Cut(name, "=")
			flags++
			require.True(t, c.Flags().Lookup(name) != nil || c.InheritedFlags().Lookup(name) != nil, "%s: forgeyard %s: no flag --%s", page, call, name)
		}
	}
	return flags
}
