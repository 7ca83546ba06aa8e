package runners_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// This file has what only the GitLab component does. The tables of the other files have rows for it too.

// gitLabShell runs a pipeline to its end, and returns the exit code of its job.
type gitLabShell func(j *job, pipeline string) (code string)

var failedScript = regexp.MustCompile(`(?:the script has failed: exit status|FAIL) +(\d+)`)

func (j *job) readExitCode() string {
	if match := failedScript.FindStringSubmatch(j.readLog()); match != nil {
		return match[1]
	}
	return "0"
}

func runOnStandIn(on executor) gitLabShell {
	return func(j *job, pipeline string) string {
		j.startOnGitLab(on, pipeline).awaitStatus()
		return j.readExitCode()
	}
}

var gitLabShells = map[string]gitLabShell{
	"bash":        runOnStandIn(plainShell),
	"legacy-eval": runOnStandIn(plainShell.with("-legacy-eval")),
	"sh":          runOnStandIn(plainShell.with("-shell=sh")),
	"busybox": func(j *job, pipeline string) string { // the sh of Alpine
		require.NoError(j.t, os.Mkdir(j.path("bin"), 0o700))
		for _, name := range []string{"sh", "sed", "tr", "cut", "tail", "cat"} {
			require.NoError(j.t, os.Symlink(findProgram(j.t, "busybox"), j.path("bin/"+name)))
		}
		j.prependPath("bin")
		return runOnStandIn(plainShell.with("-shell=sh"))(j, pipeline)
	},
	"gitlab-ci-local": func(j *job, pipeline string) string {
		j.startPrintedPipeline(pipeline).awaitExit()
		return j.readExitCode()
	},
}

// ownScript is a job that writes to the file out, which must not depend on the component.
type ownScript struct {
	before, script []string
	variables      keys
	needsBash      bool
	// out and code are the result under the bash of the runner.
	out, code string
}

var ownScripts = map[string]ownScript{
	"first-failure":     {script: []string{"echo 1 >out", "(exit 7)", "echo 2 >>out"}, out: "1\n", code: "7"},
	"failure-in-item":   {script: []string{"echo 1 >out\nfalse\necho 2 >>out\n"}, out: "1\n", code: "1"},
	"list-in-last-line": {script: []string{"false && true", "echo 1 >out", "(exit 5) && true"}, out: "1\n", code: "5"},
	"exit-code-check": {
		variables: keys{"FF_ENABLE_BASH_EXIT_CODE_CHECK": "true"},
		script:    []string{"echo 1 >out", "(exit 5) && true", "echo 2 >>out"},
		out:       "1\n", code: "5",
	},
	"pipefail":     {script: []string{"echo 1 >out", "(exit 4) | cat", "echo 2 >>out"}, out: "1\n", code: "4"},
	"exit":         {script: []string{"echo 1 >out", "exit 0", "echo 2 >>out"}, out: "1\n", code: "0"},
	"empty-input":  {script: []string{"cat >out", `echo "$# arguments" >>out`}, out: "0 arguments\n", code: "0"},
	"across-items": {script: []string{"for n in 1 2; do", "echo $n >>out", "done"}, out: "1\n2\n", code: "0"},
	"text": {
		script: []string{"cat >out <<'END'\n'a' \"b\" $c $$ `d` \\1 \\\\ \\& Ё ā 日本\n\tEND\n\nEND\n", `printf '%s\n' "it's" '$HOME' >>out`},
		out:    "'a' \"b\" $c $$ `d` \\1 \\\\ \\& Ё ā 日本\n\tEND\n\nit's\n$HOME\n", code: "0",
	},
	"long-script": {script: []string{"cat >long <<END\n" + strings.Repeat("0123456\n", 20_000) + "END", "wc -c <long >out"}, out: "160000\n", code: "0"},
	"variables": {
		before: []string{`name="it's \$(false) Ё` + "\nexport flag\n\"; flag=2; HOSTNAME=prod; IFS=:", "export EXPORTED=a:b", "mkdir sub; cd sub; umask 027"},
		script: []string{`echo "$name" $flag $HOSTNAME $EXPORTED "${PWD##*/}" "$(umask)" >../out`, `sh -c 'echo "$EXPORTED[$flag]"' >>../out`},
		out:    "it's $(false) Ё\nexport flag\n 2 prod a b sub 0027\na:b[]\n", code: "0",
	},
	"options": {
		before: []string{"set +e -a -f -u"},
		script: []string{"false", "V=1", `sh -c 'echo $V' >out`, "echo * >>out", `(: "$UNSET") 2>/dev/null || echo unset >>out`},
		out:    "1\n*\nunset\n", code: "0",
	},
	"traps": {
		before: []string{"trap 'echo $? >>out' EXIT"},
		script: []string{"echo 1 >out", "(exit 3)"},
		out:    "1\n3\n", code: "3",
	},
	"error-trap": {
		needsBash: true,
		before:    []string{`trap 'echo "$? in $step" >>out' ERR`},
		script:    []string{"step=deploy", "sh -c 'exit 1'"},
		out:       "1 in deploy\n", code: "1",
	},
	"bash-state": {
		needsBash: true,
		before: []string{
			"shopt -s extglob expand_aliases",
			"declare -A map=([a b]=1); export list=(x 'y z'); readonly fixed=3",
			"show() { case $1 in +([0-9])) echo \"number $1\" ;; esac; }; tell() { echo told; }; export -f tell",
			"alias say='echo said'",
			"echo 'export LATER=wrong' >env.sh; export BASH_ENV=$PWD/env.sh LATER=right",
		},
		script: []string{`say "${map[a b]}" "${list[1]}" $fixed $LATER >out`, "show 4 >>out", "bash -c tell >>out"},
		out:    "said 1 y z 3 right\nnumber 4\ntold\n", code: "0",
	},
}

func TestComponent_RunsItsLinesAsGitLabDoes(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for shell, run := range gitLabShells {
		for name, c := range ownScripts {
			lacksBash := c.needsBash && (shell == "sh" || shell == "busybox")
			lacksFeatureFlags := c.variables != nil && shell == "gitlab-ci-local"
			if lacksBash || lacksFeatureFlags {
				continue
			}
			t.Run(shell+"/"+name, func(t *testing.T) {
				t.Parallel()
				own := keys{"before_script": slices.Concat(c.before, []string{"true"}), "script": c.script, "variables": c.variables}
				wantOut := c.out
				wantCode := c.code
				losesExitCodes := shell == "gitlab-ci-local" || shell == "legacy-eval" // in a job without the component
				if !losesExitCodes {
					pipeline, err := yaml.Marshal(keys{"deploy": own})
					require.NoError(t, err)
					plain := s.newJob(t)
					wantCode = run(plain, string(pipeline))
					wantOut = poll.ReadText(plain.path("repo/out"))
				}
				j := s.newJob(t)

				code := run(j, formatComponent(t, inputs{"scope": "acme/environment:" + shell + "-" + name}, own))

				require.Equal(t, wantOut, poll.ReadText(j.path("repo/out")))
				require.Equal(t, wantCode, code)
			})
		}
	}
}

func TestComponent_EchoesEachLineBeforeItsOutput(t *testing.T) {
	t.Parallel()
	script := []string{"echo one", "echo two\necho three", "false", "echo four"}
	j := newSite(t).newJob(t).startComponent(plainShell, inputs{"scope": prod}, keys{"script": script})

	require.Equal(t, "failed", j.awaitStatus())

	const want = "$ forgeyard_run <<'FORGEYARD_END_OF_SCRIPT'\n" +
		"$ echo one\none\n$ echo two # collapsed multi-line command\ntwo\nthree\n$ false\n"
	require.Contains(t, j.readLog(), want)
	require.NotContains(t, j.readLog(), "four")
}

func TestComponent_ShowsNoVariableOfBeforeScript(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for _, shell := range []string{"bash", "sh"} {
		t.Run(shell, func(t *testing.T) {
			own := keys{"before_script": `token=$(echo SECRET | tr A-Z a-z); set -x`, "script": work}
			j := s.newJob(t).startComponent(plainShell.with("-shell="+shell), inputs{"scope": prod}, own).awaitLog(holding)

			require.NotContains(t, fmt.Sprint(j.listProcesses()), "secret")
			files, err := os.ReadDir(j.path("tmp"))
			require.NoError(t, err)
			for _, file := range files {
				require.NotContains(t, poll.ReadText(filepath.Join(j.path("tmp"), file.Name())), "secret")
			}
			j.finishWork(0)
			require.Equal(t, "success", j.awaitStatus())
			require.Contains(t, j.readLog(), "+ echo", "the script is traced")
			require.NotContains(t, j.readLog(), "secret")
		})
	}
}

func TestComponent_TakesItsInputsAsData(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	const code = `'";$$(touch ran)` + "`touch ran`\n$$(touch ran)"
	for shell, run := range gitLabShells {
		t.Run(shell, func(t *testing.T) {
			t.Parallel()
			for _, input := range []string{"scope", "any", "wait", "mode", "ordinal", "flags"} {
				j := s.newJob(t)
				with := inputs{"scope": prod}
				with[input] = code
				require.Equal(t, "2", run(j, formatComponent(t, with, keys{"script": "touch ran"})), input)
				require.NoFileExists(t, j.path("repo/ran"), input)
			}

			with := inputs{"scope": "acme/environment:$TARGET\n acme/environment:$TARGET-2\n", "flags": `--by Ёлка $$HOME "\n`}
			own := keys{"variables": keys{"TARGET": shell}, "script": `printf '%s|' "$FORGEYARD_2_SCOPE" "$FORGEYARD_BY" >out`}
			j := s.newJob(t)
			require.Equal(t, "0", run(j, formatComponent(t, with, own)))
			require.Equal(t, "acme/environment:"+shell+`-2|Ёлка $HOME "\n|`, poll.ReadText(j.path("repo/out")))
		})
	}
}

func TestComponent_RejectsTheFlagsThatItSets(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for _, name := range []string{"scope", "any", "shared", "wait", "mode", "ordinal", "help"} {
		t.Run(name, func(t *testing.T) {
			j := s.newJob(t).startComponent(plainShell, inputs{"scope": prod, "flags": "--" + name}, keys{"script": "true"})
			require.Equal(t, "failed", j.awaitStatus())
			require.Regexp(t, "flags: --"+name+" (is set by the component|would pass the job)", j.readLog())
		})
	}
}

func TestComponent_HasNoLeaseInBeforeScriptAndAfterScript(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	tryScope := `forgeyard run --socket ` + s.other.Socket + ` --scope ` + prod + ` -- true && echo free >>out || echo $? >>out`
	own := keys{"before_script": tryScope, "script": "env -u FORGEYARD_LINEAGE " + tryScope, "after_script": tryScope}
	j := s.newJob(t).startComponent(plainShell, inputs{"scope": prod}, own)

	require.Equal(t, "success", j.awaitStatus())
	require.Equal(t, fmt.Sprintf("free\n%d\nfree\n", busy), poll.ReadText(j.path("repo/out")))
}

func TestComponent_RunsNoLineWhileAnotherJobHasItsScope(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.newJob(t).startComponent(plainShell, inputs{"scope": prod}, keys{"script": work}).awaitLog(holding)
	for shell, run := range gitLabShells {
		t.Run(shell, func(t *testing.T) {
			j := s.newJob(t)
			own := keys{"before_script": []string{"set +e"}, "script": []string{"touch started", "touch started"}}
			require.Equal(t, fmt.Sprint(busy), run(j, formatComponent(t, inputs{"scope": prod, "wait": ""}, own)))
			require.NoFileExists(t, j.path("repo/started"))
		})
	}
}

func TestComponent_ServesSeveralJobs(t *testing.T) {
	t.Parallel()
	const pipeline = `
include:
  - {local: templates/job.yml, inputs: {name: .deploy, scope: "acme/environment:$TARGET", script: ['echo "$GREETING $FORGEYARD_SCOPE"']}}
  - {local: templates/job.yml, inputs: {name: migrate, scope: "acme/migration:db", script: ['echo "$GREETING $FORGEYARD_SCOPE"']}}
default: {before_script: [GREETING=holds]}
eu: {extends: .deploy, variables: {TARGET: eu}}
us: {extends: .deploy, variables: {TARGET: us}}
`
	j := newSite(t).newJob(t)
	j.writePipeline(pipeline)
	j.createRepository()

	require.True(t, j.runGitLab().awaitExit())

	for _, scope := range []string{"environment:eu", "environment:us", "migration:db"} {
		require.Contains(t, j.readLog(), "holds acme/"+scope)
	}
}

func TestComponent_FailsIfItsReleaseFails(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	j := s.newJob(t).startComponent(plainShell, inputs{"scope": prod}, keys{"script": work}).awaitLog(holding)

	require.NoError(t, s.runner.Kill())
	j.finishWork(0)

	require.Equal(t, "failed", j.awaitStatus())
	require.Equal(t, "116", j.readExitCode())
	require.Contains(t, j.readLog(), "the command has succeeded, but the release of "+prod+" has failed")
}

// The sidecar reports the release when the authority is back, so nothing has failed.
func TestComponent_PassesIfOnlyTheAuthorityMissesItsRelease(t *testing.T) {
	t.Parallel()
	d := newDeploymentOfOwnTeam(t)
	d.startComponent(packagedShell, inputs{"scope": d.scope}, keys{"script": "./deploy.sh"})
	d.awaitScript(deploy)

	d.team.link.Refuse()
	d.letFinish(deploy)

	require.Equal(t, "success", d.awaitStatus())
	d.team.link.Heal()
	require.Equal(t, success, d.team.awaitEnding(t, d.scope))
}

func TestComponent_CleansUpUnderItsLeaseAfterACancel(t *testing.T) {
	t.Parallel()
	m := newTeam(t, thisRelease).withRunner(t, installedSidecar())
	for _, on := range listStandIns() {
		if on.gitLab == nil {
			continue
		}
		t.Run(on.name, func(t *testing.T) {
			t.Parallel()
			d := m.newDeployment(t)
			d.startOnGitLab(on.gitLab.with("-pod-grace="+longPodGrace.String()), d.readPrintedJob(componentJob))
			next := d.queueNextJobDuring(deploy)

			d.signal(cancelJob)

			d.awaitScript(cleanUp) // it has reached its server
			d.letFinish(cleanUp)
			d.requireOwnRelease(next, "canceled")
			require.Contains(t, d.requireOneLease().GetMarks(), "blocked-scope")
		})
	}
}

func TestComponent_UsesASidecarThatBeforeScriptHasStarted(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	j := s.newJob(t)
	j.writeYAML("repo/sidecar.yaml", keys{
		"job":       keys{"enabled": true},
		"authority": keys{"addresses": []string{s.Authority.Nodes}, "people_address": s.Authority.OperatorAPI, "ca_file": s.Authority.CA, "join_token_file": s.Authority.JoinTokenFile},
	})
	own := keys{"before_script": readRecipe(t, "guides/kubernetes.md", "SIDECAR=$!"), "script": work}
	j.startComponent(plainShell.with("-id=77", "-once"), inputs{"scope": prod}, own).awaitLog(holding)
	require.Equal(t, "job-77", s.readLease(t, prod).GetNode())

	j.finishWork(0)

	require.Equal(t, "success", j.awaitStatus())
	require.Equal(t, success, s.awaitEnding(t, prod))
	j.awaitNoProcesses()
}
