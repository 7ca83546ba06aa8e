package runners_test

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShared_TakesSeveralScopes(t *testing.T) {
	t.Parallel()
	const step = "forgeyard run --lock-only --shared --scope " + staging + " --scope " + prod + " -- sh -c '" + work + "'"
	forEachWrapper(t, func(t *testing.T, s *site, w wrapper) {
		j := w.start(s.newJob(t), inputs{"scope": staging + " " + prod, "shared": "true"}, step).awaitLog(holdingShared)
		s.requireShared(t, staging)
		s.requireShared(t, prod)

		j.finishWork(0)

		s.requireFree(t, staging)
		s.requireFree(t, prod)
	})
}

func TestSharedFencedStep_RunsUnderEachScopeOfASet(t *testing.T) {
	t.Parallel()
	const other = "acme/environment:other"
	set := inputs{"scope": other + " " + staging, "shared": "true"}
	for name, uses := range map[string][]inputs{
		"alone":                   {set},
		"before-an-ordinary-use":  {set, ordinaryUse},
		"with-an-ordinary-member": {{"scope": other}, set},
	} {
		for kind, step := range fencedSteps {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				s := newSiteForScripts(t)
				j := s.newJob(t).startFencedWork(uses, step).awaitLog("holds with epoch")

				s.MustRun("force-release", staging, "--epoch", s.readEpoch(t, staging), "--reason", "test")

				require.False(t, j.awaitExit()) // the work never ends by itself
				require.Regexp(t, staging+` .*was lost: revoked`, j.readLog())
			})
		}
	}
}

func TestSharedFencedStep_RunsBesideTheKeepOfItsPipeline(t *testing.T) {
	t.Parallel()
	s := newSiteForScripts(t)
	const scopes = staging + " " + prod
	deploy := inputs{"scope": scopes, "flags": joinLines("--lineage=pipeline-77", "--keep-for=1h")}
	require.True(t, s.newJob(t).startWorker([]inputs{deploy}).awaitExit())

	var tests []*job
	for kind, step := range fencedSteps {
		test := inputs{"scope": scopes, "shared": "true", "flags": joinLines("--lineage=pipeline-77/"+kind, "--if-kept")}
		tests = append(tests, s.newJob(t).startFencedWork([]inputs{test}, step).awaitLog(holdingShared))
	}
	for _, j := range tests {
		j.finishWork(0)
		require.True(t, j.awaitExit())
	}

	s.runForgeyard(t, s.other, 0, "run", "--scope", staging, "--scope", prod, "--lineage", "pipeline-77", "--if-kept", "--", "true")
}

func TestFlags_KeepAScopeDespiteAFailureButNotACancel(t *testing.T) {
	t.Parallel()
	with := inputs{"scope": prod, "flags": joinLines("--lineage=kim", "--keep-for=1h", "--keep-despite-failure")}
	cancel := map[string]syscall.Signal{"action": syscall.SIGINT, "component": cancelJob, "hidden-job": cancelJob}
	for name, w := range wrappers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSiteWithFreeCancels(t)
			log := w.runToEnd(s.newJob(t), with, "forgeyard run --lock-only --scope "+prod+" -- false")
			require.Contains(t, log, "is kept for the next job of kim")
			s.requireHeld(t, prod)

			w.start(s.newJob(t), with, work).awaitLog(holding).signal(cancel[name])

			s.requireFree(t, prod)
		})
	}
}
