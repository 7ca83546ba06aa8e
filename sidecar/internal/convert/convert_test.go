package convert

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
)

var update = flag.Bool("update", false, "write the files that the tests compare with")

// run runs `forgeyard convert` with an output format.
func run(format string, args ...string) (out, notes string, err error) {
	var stdout, stderr bytes.Buffer
	c := Command(&cli.App{Out: &stdout, Err: &stderr, Output: format})
	c.SilenceUsage, c.SilenceErrors = true, true
	c.SetArgs(args)
	err = c.Execute()
	return stdout.String(), stderr.String(), err
}

// write puts a text into a new file, and returns its path.
func write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// converted returns the result for a text, with more arguments.
func converted(t *testing.T, system plan.System, text string, more ...string) plan.Result {
	t.Helper()
	out, _, err := run("json", append([]string{string(system), "--tenant", "acme", write(t, "file", text)}, more...)...)
	return parseResult(t, out, err)
}

// parseResult requires that the command has failed only for a lock that it has left out.
func parseResult(t *testing.T, out string, err error) (r plan.Result) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(out), &r), "%v", err)
	if len(r.LeftOutLocks) == 0 {
		require.NoError(t, err)
	} else {
		require.Equal(t, 1, cli.CodeOf(err))
	}
	return r
}

// examples returns the files of a system in testdata/public or testdata/own.
func examples(t testing.TB, origin string, system plan.System) (paths []string) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(filepath.Join("testdata", origin, string(system)), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			paths = append(paths, path)
		}
		return err
	}))
	require.NotEmpty(t, paths)
	return paths
}

func TestExamplesGiveTheirPolicyLinesAndNotes(t *testing.T) {
	t.Parallel()
	for _, origin := range []string{"public", "own"} {
		for _, system := range plan.Systems() {
			out, notes, err := run(cli.TableFormat, append([]string{string(system), "--tenant", "acme"}, examples(t, origin, system)...)...)
			if err != nil {
				notes += fmt.Sprintf("exit code %d: %v\n", cli.CodeOf(err), err)
			}
			got, golden := out+"\n"+notes, filepath.Join("testdata", origin, string(system)+".txt")
			if *update {
				require.NoError(t, os.WriteFile(golden, []byte(got), 0o644))
			}
			want, err := os.ReadFile(golden)
			require.NoError(t, err)
			require.Equal(t, string(want), got, golden)
		}
	}
}

func TestEveryWayToSaveAFileGivesTheSameResult(t *testing.T) {
	t.Parallel()
	for _, system := range plan.Systems() {
		text, err := os.ReadFile(examples(t, "own", system)[0])
		require.NoError(t, err)
		windows := "\ufeff" + strings.ReplaceAll(string(text), "\n", "\r\n")
		wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(windows)))
		require.NoError(t, err)
		path := write(t, "file", string(text))
		want, _, err := run(cli.TableFormat, string(system), "--tenant", "acme", path)
		require.NoError(t, err)
		require.Contains(t, want, "forgeyard run")
		for _, saved := range [][]byte{[]byte(windows), wide} {
			require.NoError(t, os.WriteFile(path, saved, 0o600))
			got, _, err := run(cli.TableFormat, string(system), "--tenant", "acme", path)
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	}
}

func TestOneGroupInTwoFilesIsOneRule(t *testing.T) {
	t.Parallel()
	r := converted(t, plan.GitHub, "jobs: {a: {concurrency: Prod}}", write(t, "other.yml", "jobs: {b: {concurrency: prod}, c: {concurrency: pro-d}}"))
	require.Len(t, r.Policy.Rules, 3)
	require.Equal(t, "acme/workflow-group:github:group+*+prod", r.Policy.Rules[1].Match)
	require.Regexp(t, `file:1, .*other.yml:1$`, r.Policy.Rules[1].Why)
}

func TestFlagsSetTheWaitAndChooseWhatIsPrinted(t *testing.T) {
	t.Parallel()
	const chain = "concurrency: prod\njobs: {b: {needs: a, steps: [{run: x}]}, a: {steps: [{run: x}]}}"
	r := converted(t, plan.GitHub, chain, "--wait", "72h", "--keep-for", "90m")
	require.Equal(t, "72h", r.Policy.Rules[0].WaitTimeout)
	require.Equal(t, "job a", r.Steps[0].Job)
	require.Contains(t, r.Steps[0].Command, `--wait 72h --ordinal "$GITHUB_RUN_ID" --lineage "github-$GITHUB_RUN_ID" --keep-for 1h30m -- COMMAND`)
	require.NotContains(t, r.Steps[1].Command, "--keep-for")

	pattern := filepath.Join(filepath.Dir(write(t, "ci.yml", chain)), "*.yml")
	out, notes, err := run(cli.TableFormat, "github", "--tenant", "acme", "--jobs", "--strict", pattern)
	require.Equal(t, 1, cli.CodeOf(err))
	require.Contains(t, notes, "ci.yml:1: the workflow keeps its scope")
	require.Contains(t, out, "\n- run: |\n")
	require.NotContains(t, out, "policy:")

	_, notes, err = run(cli.TableFormat, "github", "--tenant", "acme", "--strict", write(t, "ci.yml", "jobs: {a: {}}"))
	require.NoError(t, err)
	require.Contains(t, notes, "the files have no concurrency setting")
}

func TestScopeTakesEveryValueAsData(t *testing.T) {
	t.Parallel()
	out, _, err := run(cli.TableFormat, "scope", "acme", "github", "group", "Acme/Shop", "--help")
	require.NoError(t, err)
	require.Equal(t, "acme/workflow-group:github:group+acme/shop+--help\n", out)
	_, _, err = run(cli.TableFormat, "scope", "acme", "github", "group", "", "prod")
	require.ErrorContains(t, err, "argument 4 is empty")
	_, _, err = run(cli.TableFormat, "scope", "acme", "travis", "group", "prod")
	require.ErrorContains(t, err, `system "travis": must be one of`)
}

func TestWhatIsWrongIsRefusedWithItsPlace(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		system     plan.System
		text, says string
	}{
		{plan.GitHub, "jobs:\n  a: [", "file: yaml: line 2"},
		{plan.GitHub, "jobs: {a: {}}\nconcurrency: {cancel-in-progress: true}", "file:2: concurrency: must have a group"},
		{plan.GitHub, "jobs: {a: {}}\nconcurrency: [a]", `file:2: concurrency "": must be a text of 1 to 2000 bytes`},
		{plan.GitHub, "jobs: {a: {}}\nconcurrency: {group: g, queue: all}", `file:2: queue "all": must be single, max or one expression`},
		{plan.GitHub, "jobs: {a: {}}\nconcurrency: {group: g, cancel-in-progress: maybe}", `file:2: cancel-in-progress "maybe": must be true, false`},
		{plan.GitHub, "jobs: {a: {}}\nconcurrency: {group: g, queue: max, cancel-in-progress: true}", "file:2: cancel-in-progress: must be false"},
		{plan.GitHub, "#" + strings.Repeat("x", maxFileBytes), "must have at most 1 MiB"},
		{plan.GitLab, "a: {extends: .b}\n.b: {extends: [a, .b]}", "form a circle"},
		{plan.GitLab, "a: {resource_group: !reference [a, resource_group]}", "file:1: a: `extends` and `!reference` form a circle"},
		{plan.GitLab, "a: {resource_group: g, script: [!reference [a, script]]}", "file:1: the list has lists and `!reference` more than 10 deep"},
		{plan.Buildkite, "- {concurrency_group: g, concurrency: many}", `file:1: concurrency "many": must be a whole number from 0 to 10000`},
		{plan.Buildkite, "- {concurrency_group: g, concurrency_method: fast}", `file:1: concurrency_method "fast": must be ordered or eager`},
		{plan.Azure, "jobs: []\nlockBehavior: newest", `file:2: lockBehavior "newest": must be sequential or runLatest`},
		{plan.Jenkins, "\nnode {\n", "file:2: the bracket that opens here has no }"},
		{plan.Jenkins, "\necho 'a\n'", "file:2: the string that begins here has no ' at its end"},
		{plan.Jenkins, strings.Repeat(`"${`, 200), "nested more than 100 deep"},
		{plan.Jenkins, "lock('') {}", "file:1: the lock must name a resource or a label"},
	} {
		_, _, err := run(cli.TableFormat, string(c.system), "--tenant", "acme", write(t, "file", c.text))
		require.ErrorContains(t, err, c.says)
		require.Equal(t, cli.ExitUsage, cli.CodeOf(err))
	}
	file := write(t, "file", "a: {resource_group: g}")
	for says, args := range map[string][]string{
		"--tenant: must be given":           {file},
		`tenant "a/b"`:                      {"--tenant", "a/b", file},
		"name at least one file":            {"--tenant", "acme"},
		"no such file":                      {"--tenant", "acme", file + "*.yml"},
		"must be longer than 0":             {"--tenant", "acme", "--wait", "0s", file},
		"with one of the modes unordered":   {"--tenant", "acme", "--process-mode", "g=fast", file},
		`no job has the resource group "h"`: {"--tenant", "acme", "--process-mode", "h=unordered", file},
	} {
		_, _, err := run(cli.TableFormat, append([]string{"gitlab"}, args...)...)
		require.ErrorContains(t, err, says)
	}
}

func TestConvert_FailsIfItLeavesALockOut(t *testing.T) {
	t.Parallel()
	for system, text := range map[plan.System]string{
		plan.GitHub:    "jobs: {a: {concurrency: prod, uses: ./b.yml, strategy: {matrix: {os: [a, b]}}}}",
		plan.GitLab:    "deploy: {resource_group: prod, trigger: {include: child.yml}}",
		plan.Buildkite: "steps: [{trigger: deploy, concurrency_group: prod, concurrency: 1}]",
		plan.Azure:     "lockBehavior: sequential\njobs: [{job: a, steps: [{script: x}]}]",
		plan.Jenkins:   "throttle(['deploy']) { sh 'x' }",
	} {
		t.Run(string(system), func(t *testing.T) {
			_, notes, err := run(cli.TableFormat, string(system), "--tenant", "acme", write(t, "file", text))

			require.Equal(t, 1, cli.CodeOf(err), notes)
			require.Regexp(t, "these locks were not converted: .*file:1", err.Error())
			require.Contains(t, notes, "file:1: not converted: ")
		})
	}
}
