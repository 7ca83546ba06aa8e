package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// visibleCommands returns a command and all below it that the help lists.
func visibleCommands(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		if !sub.Hidden {
			all = append(all, visibleCommands(sub)...)
		}
	}
	return all
}

func wordsOf(c *cobra.Command, more ...string) []string {
	return append(strings.Fields(c.CommandPath())[1:], more...)
}

// receivedWords returns the flags and arguments that the code of a command gets, in order.
func receivedWords(t *testing.T, args []string) (words []string) {
	t.Helper()
	root := newRootCommand(&cli.App{})
	c, rest, err := root.Find(cli.ApplyGrammar(root, args))
	require.NoError(t, err, args)
	require.NoError(t, c.Flags().ParseAll(rest, func(f *pflag.Flag, value string) error {
		words = append(words, "--"+f.Name, value)
		return nil
	}), args)
	require.NoError(t, c.ValidateArgs(c.Flags().Args()), args)
	return append(words, c.Flags().Args()...)
}

func requireUsageError(t *testing.T, args []string, says ...string) {
	t.Helper()
	err := runCLI(t.Context(), args, cli.Process{Out: &strings.Builder{}})
	for _, text := range says {
		require.ErrorContains(t, err, text, args)
	}
	require.Equal(t, cli.ExitUsage, cli.CodeOf(err), args)
}

func TestScope_EveryCommandTakesBothForms(t *testing.T) {
	t.Parallel()
	namesScope := regexp.MustCompile(`(?i) .*(scope|pattern)`)
	checked := 0
	for _, c := range visibleCommands(newRootCommand(&cli.App{})) {
		hasScope := namesScope.MatchString(c.Use) || c.Flags().Lookup("scope") != nil
		mapsRefs := c.Name() == "pre-receive" // its arguments are rules
		if !hasScope || mapsRefs || c.Annotations[cli.WrapperAnnotation] != "" {
			continue
		}
		checked++
		require.Regexp(t, `^\S+ [<[](scope|pattern)[a-z ]*[]>](\.\.\.)?( --.*| \[flags])?$`, c.Use, "the scope must be the only argument")
		want := receivedWords(t, wordsOf(c, prod))
		require.Contains(t, want, prod, c.CommandPath())
		for _, form := range [][]string{{"--scope", prod}, {"--scope=" + prod}, {prod, "--scope", prod}, {"--scope", prod, "--", prod}} {
			require.Equal(t, want, receivedWords(t, wordsOf(c, form...)), c.CommandPath())
		}
		if strings.Contains(c.Use, "...") {
			require.Subset(t, receivedWords(t, wordsOf(c, prod, "--scope", fleet)), []string{prod, fleet}, c.CommandPath())
		} else {
			requireUsageError(t, wordsOf(c, prod, "--scope", fleet), `the argument "`+prod+`" and --scope "`+fleet+`"`)
		}
	}
	require.Greater(t, checked, 45)
}

func TestScope_KeepsItsPlaceAmongTheFlags(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]string{
		"acquire a/k:1 --units 2 --scope a/k:2 --units 3 a/k:3": "--scope a/k:1 --units 2 --scope a/k:2 --units 3 --scope a/k:3",
		"acquire a/k:1 --scope a/k:1 --units 2":                 "--scope a/k:1 --units 2",
		"acquire a/k:1 a/k:2 --scope a/k:1 --units 2":           "--scope a/k:1 --scope a/k:2 --scope a/k:1 --units 2",
		"preview --scope a/k:1 a/k:2 --scope a/k:3":             "a/k:1 a/k:2 a/k:3",
		"leases --search a/k:1 --ended a/*":                     "--search a/k:1 --ended true --scope a/*",
		"leases --scope a/k:1 --scope a/k:2":                    "--scope a/k:1 --scope a/k:2",
		"scopes a/k:1 --scope=":                                 "--scope a/k:1",
		"audit --scope verify":                                  "verify",
	} {
		require.Equal(t, strings.Fields(want), receivedWords(t, strings.Fields(typed)), typed)
	}
}

func TestScope_RejectsWhatIsNoScope(t *testing.T) {
	t.Parallel()
	requireUsageError(t, []string{"leases", ""}, `argument "": must be a scope`)
	requireUsageError(t, []string{"audit", "--scope", ""}, "must not be empty")
	requireUsageError(t, []string{"acquire", "--scope", "", prod, "--for", "1h"}, "must not be empty")
	requireUsageError(t, []string{"acquire", prod, "--for", "1h", "--", "./deploy"}, `"./deploy" is no scope`, "takes no command")
	requireUsageError(t, []string{"reservations", "relase", "R1"}, `argument "relase"`, "or a subcommand")
}

func TestScope_ReachesTheAuthorityInBothForms(t *testing.T) {
	t.Parallel()
	config := serveAuthority(t)
	code, out, errOut := forgeyard(t, "explain", "--scope", prod, "--config", config)
	require.Zero(t, code, errOut)
	golden(t, "explain.txt", out)
	code, out, errOut = forgeyard(t, "freeze", "--scope", "acme/*", "--for", "2h", "--reason", "x", "--config", config)
	require.Zero(t, code, errOut)
	require.Contains(t, out, " acme/* ")
}

func TestRelease_EndsNoScopeThatItDoesNotName(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	j := newSteps(t, s)
	j.acquire("$S " + fleet + " --for 1h")
	_, said := j.step(cli.ExitUsage, `"$FY" release $S`)
	require.Contains(t, said, "has acquired "+fleet)
	require.Empty(t, s.Authority.Releases())
	_, said = j.step(0, `"$FY" release $S --scope `+fleet)
	require.Contains(t, said, prod+" is released")
	require.Contains(t, said, fleet+" is released")
}

func TestBooleanFlag_NoCommandTakesASeparateValue(t *testing.T) {
	t.Parallel()
	checked := 0
	for _, c := range visibleCommands(newRootCommand(&cli.App{})) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				requireUsageError(t, wordsOf(c, "--"+f.Name, "false", "--", "./deploy"), `"false"`, "--"+f.Name+"=true")
				checked++
			}
		})
	}
	require.Greater(t, checked, 40)
}

func TestAcquire_FailsTheEvalForEachMistakeOfGrammar(t *testing.T) {
	t.Parallel()
	for _, mistake := range []string{"--patient true", "--scope=", "--by “Ada Lovelace”", "--fro 1h"} {
		var out strings.Builder
		require.Error(t, runCLI(t.Context(), strings.Fields("acquire "+prod+" --for 1h "+mistake), cli.Process{Out: &out}))
		require.Equal(t, 1, strings.Count(out.String(), "(exit 2)\n"), mistake)
	}
}

func TestUnknownFlag_NamesTheLikelyMistake(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"rnu --scope " + prod:                      "unknown command \"rnu\": `forgeyard --help` lists all commands; did you mean run",
		"concurrency waitres --node a":             "did you mean waiters?",
		"nodes revok node-a --reason x":            "did you mean revoke?",
		"reopen " + prod + " --reason x":           "unknown flag: --reason; did you mean --seen?",
		"force-release " + prod + " --seen x":      "did you mean --reason?",
		"reservations renew R1 --for 1h":           "did you mean --until?",
		"run --scope " + prod + " --confined true": "did you mean --confine?",
	} {
		requireUsageError(t, strings.Fields(line), want)
	}
	require.EqualError(t, runCLI(t.Context(), []string{"leases", prod, "--colour"}, cli.Process{}), "unknown flag: --colour")
}

func TestOutput_CommandsWithoutAnAuthorityHaveTheFormats(t *testing.T) {
	t.Parallel()
	require.JSONEq(t, `{"scope": "acme/workflow-group:project:shop"}`, outputOf(t, "group", "acme", "project=shop", "-o", "json"))
	require.Regexp(t, `^scope: acme/\S+\n$`, outputOf(t, "convert", "scope", "-o", "yaml", "acme", "github", "group", "a/b", "c"))
	require.Regexp(t, `^{\n  "program": "forgeyard",\n  "version": ".+"\n}\n$`, outputOf(t, "version", "-o", "json"))
}

// A default of 0s is shown, because the released help of `reserve --for` has it.
func TestHelp_ShowsNoEmptyListAsADefault(t *testing.T) {
	t.Parallel()
	for _, c := range visibleCommands(newRootCommand(&cli.App{})) {
		require.NotRegexp(t, `\(default\s+\[]\)`, outputOf(t, wordsOf(c, "--help")...), c.CommandPath())
	}
	require.Contains(t, outputOf(t, "token", "create", "--help"), "(default 1h0m0s)")
}

// completeLine returns what the shell offers for a further word, and whether it adds file names.
func completeLine(t *testing.T, args ...string) (words []string, offersFiles bool) {
	t.Helper()
	var out strings.Builder
	args = slices.Concat([]string{"__complete", "--config", "/nowhere"}, args, []string{""})
	require.NoError(t, runCLI(t.Context(), args, cli.Process{Out: &out, Err: &strings.Builder{}}))
	words = strings.Split(strings.TrimSpace(out.String()), "\n")
	return words[:len(words)-1], words[len(words)-1] == ":0"
}

func TestCompletion_OffersFilesOnlyWhereOneIsMeant(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{
		"reopen": false, "freeze": false, "leases": false, "status": false, "reopen --seen": false, "explain --scope": false, "run --wait": false,
		"run --": true, "run --status-file": true, "status --socket": true, "convert github": true, "domains learn": true, "guard pre-receive --marks": true,
	} {
		_, offersFiles := completeLine(t, strings.Fields(line)...)
		require.Equal(t, want, offersFiles, line)
	}
}

func TestCompletion_OffersTheValuesThatTheHelpLists(t *testing.T) {
	t.Parallel()
	enumeration := regexp.MustCompile(`(?:^|: )((?:[a-z-]+, )+[a-z-]+,? or [a-z-]+)`)
	checked := 0
	for _, c := range visibleCommands(newRootCommand(&cli.App{})) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if list := enumeration.FindStringSubmatch(f.Usage); list != nil {
				words, _ := completeLine(t, wordsOf(c, "--"+f.Name)...)
				require.ElementsMatch(t, regexp.MustCompile(`,? or |, `).Split(list[1], -1), words, "%s --%s", c.CommandPath(), f.Name)
				checked++
			}
		})
	}
	require.Greater(t, checked, 20)
}
