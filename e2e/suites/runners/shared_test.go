package runners_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const (
	staging = "acme/environment:staging"
	// holdingShared is what work prints without a token.
	holdingShared = "holds with epoch \n"
	// fencedWork is step.sh. It writes through its base URL, and then works with an open connection.
	fencedWork = functions + `echo "runs under $FORGEYARD_SCOPE"; put v41; talk v42; ` + work
)

// fencedSteps run step.sh under the fence of the action.
var fencedSteps = map[string]string{
	"bash": "BASH_ENV=$FORGEYARD_BASH_ENV exec bash step.sh",
	"node": "NODE_OPTIONS=$FORGEYARD_NODE_OPTIONS exec node step.cjs",
}

var (
	sharedUse   = inputs{"scope": staging, "shared": "true"}
	ordinaryUse = inputs{"scope": prod}
)

// mixedUses are the jobs that hold staging in shared mode, and prod as an ordinary scope.
var mixedUses = map[string][]inputs{
	"shared-first":   {sharedUse, ordinaryUse},
	"ordinary-first": {ordinaryUse, sharedUse},
}

// newTeamSiteWithProviders has a policy under which a cancel blocks a scope.
func newTeamSiteWithProviders(t *testing.T) *site {
	t.Helper()
	exectest.NeedNamespaces(t)
	s := newSiteOn(t, fixture.Start(t, teamPolicy()))
	s.addProviders(t)
	return s
}

func (j *job) startFencedWork(uses []inputs, step string) *job {
	j.t.Helper()
	j.writeFile("repo/step.sh", fencedWork)
	j.writeFile("repo/step.cjs", `require("node:child_process").execFileSync("bash", ["step.sh"], { stdio: "inherit" })`)
	return j.startWorker(uses, step)
}

// requireShared checks that another machine gets the scope in shared mode, and in no other.
func (s *site) requireShared(t *testing.T, scope string) {
	t.Helper()
	s.runForgeyard(t, s.other, 0, "run", "--shared", "--scope", scope, "--", "true")
	s.requireHeld(t, scope)
}

// readEpoch returns the epoch of the one lease on a scope, which a shared job does not know.
func (s *site) readEpoch(t *testing.T, scope string) string {
	t.Helper()
	return fmt.Sprint(s.readLease(t, scope).GetEpoch())
}

func TestShared_AdmitsOnlySharedJobs(t *testing.T) {
	t.Parallel()
	const step = "forgeyard run --confine --shared --scope " + staging + " -- ./test.sh"
	for name, start := range map[string]func(*job) *job{
		"guide": func(j *job) *job {
			steps := readRecipe(j.t, "guides/shared.md", "github-action@main")
			return j.startPrintedWorkflow("jobs:\n  test:\n    runs-on: self-hosted\n    steps:\n      - uses: actions/checkout@v4\n" + steps)
		},
		"component": func(j *job) *job {
			return j.startPrintedPipeline(formatComponent(j.t, sharedUse, keys{"script": "./test.sh"}))
		},
		"run-in-component": func(j *job) *job {
			return j.startPrintedPipeline(formatComponent(j.t, sharedUse, keys{"script": step}))
		},
		"hidden-job": func(j *job) *job {
			const include = `include: [{local: templates/lease.yml, inputs: {scope: "` + staging + `", shared: true}}]`
			return j.startPrintedPipeline(include + "\ndeploy: {extends: .lease, script: ['" + step + "']}\n")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSiteForScripts(t)
			j := s.newJob(t)
			j.writeFile("repo/test.sh", "#!/bin/sh\necho \"the token is [$FORGEYARD_EPOCH]\"\n"+work)

			start(j).awaitLog("the token is []")

			s.requireShared(t, staging)
			j.finishWork(0)
			require.True(t, j.awaitExit())
			if !strings.Contains(name, "component") { // a run releases in silence
				require.Contains(t, j.readLog(), staging+" is released")
			}
			s.requireFree(t, staging)
		})
	}
}

func TestSharedFencedStep_HasNoTokenAndBlocksNothing(t *testing.T) {
	t.Parallel()
	for kind, step := range fencedSteps {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newTeamSiteWithProviders(t)
			const other = "acme/environment:other"
			uses := []inputs{sharedUse, {"scope": other, "shared": "true"}}
			j := s.newJob(t).startFencedWork(uses, step).awaitLog(holdingShared)
			require.Contains(t, j.readLog(), "v41 has a token: false")

			j.signal(syscall.SIGINT)

			require.False(t, j.awaitExit())
			require.False(t, s.hasBlockedScope(t, staging))
			require.False(t, s.hasBlockedScope(t, other))
		})
	}
}

func TestSharedFencedStep_KeepsTheTokenAndBlockOfAnOrdinaryScope(t *testing.T) {
	t.Parallel()
	for order, uses := range mixedUses {
		for kind, step := range fencedSteps {
			t.Run(order+"/"+kind, func(t *testing.T) {
				t.Parallel()
				s := newTeamSiteWithProviders(t)
				j := s.newJob(t).startFencedWork(uses, step).awaitLog(holding)
				require.Contains(t, j.readLog(), "runs under "+prod)
				require.Contains(t, j.readLog(), "v41 has a token: true")
				s.runForgeyard(t, s.other, busy, "run", "--shared", "--scope", prod, "--", "true")

				j.signal(syscall.SIGINT)

				require.False(t, j.awaitExit())
				require.True(t, s.hasBlockedScope(t, prod))
				require.False(t, s.hasBlockedScope(t, staging))
			})
		}
	}
}

func TestI5_SharedFencedStepEndsWithEachOfItsLeases(t *testing.T) {
	t.Parallel()
	for order, uses := range mixedUses {
		for kind, step := range fencedSteps {
			for _, lost := range []string{staging, prod} {
				t.Run(order+"/"+kind+"/"+lost, func(t *testing.T) {
					t.Parallel()
					s := newSiteForScripts(t)
					j := s.newJob(t).startFencedWork(uses, step).awaitLog(holding)

					s.MustRun("force-release", lost, "--epoch", s.readEpoch(t, lost), "--reason", "test")

					require.False(t, j.awaitExit()) // the work never ends by itself
					require.Regexp(t, lost+` .*was lost: revoked`, j.readLog())
				})
			}
		}
	}
}

func TestShared_ChangesNothingInsideAnOrdinaryLease(t *testing.T) {
	t.Parallel()
	for kind, step := range fencedSteps {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newSiteForScripts(t)
			uses := []inputs{{"scope": staging}, sharedUse}

			j := s.newJob(t).startFencedWork(uses, step).awaitLog(holding)

			require.Contains(t, j.readLog(), "v41 has a token: true")
			s.runForgeyard(t, s.other, busy, "run", "--shared", "--scope", staging, "--", "true")
			j.finishWork(0)
			require.True(t, j.awaitExit())
		})
	}
}

func TestShared_KeepsTheOrdinalOfAnotherUse(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.recordSuccess(t, prod, "41")
	uses := []inputs{{"scope": prod, "ordinal": "42"}, sharedUse}
	require.True(t, s.newJob(t).startWorker(uses).awaitExit())
	s.runForgeyard(t, s.other, refused, "run", "--scope", prod, "--ordinal", "41", "--", "true")
}

func TestAction_RejectsWhatCannotBeShared(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		uses    []inputs
		message string
	}{
		"no-scope":   {[]inputs{{"sidecar-config": "sidecar.yaml", "shared": "true"}}, "need scope or any"},
		"no-boolean": {[]inputs{{"scope": staging, "shared": "yes"}}, "must be true or false"},
		"upgrade":    {[]inputs{sharedUse, {"scope": staging}}, "cannot become an ordinary lease"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := newSite(t).newJob(t).startWorker(c.uses)
			require.False(t, j.awaitExit())
			require.Contains(t, j.readLog(), c.message)
		})
	}
}

func TestHTTPGuide_HoldsASharedLease(t *testing.T) {
	t.Parallel()
	findProgram(t, "jq")
	s := newSiteWithProviders(t)
	api, _, _ := strings.Cut(readRecipe(t, "guides/http-api.md", "api() {"), "\n")
	script := []string{
		functions,
		api,
		readRecipe(t, "guides/http-api.md", `"shared": true`),
		`echo "$HOLD" | jq -c '{shared, epoch}'`,
		`put v41 "$(echo "$HOLD" | jq -r .base_urls.plans)"`,
		"await",
	}

	j := s.newJob(t).start("bash", "-ec", strings.Join(script, "\n")).awaitLog("v41 has a token")

	require.Equal(t, `{"shared":true,"epoch":null}`+"\nv41 has a token: false\n", j.readLog())
	s.requireShared(t, staging)
}
