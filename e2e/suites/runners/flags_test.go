package runners_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// The Action and the component each have the rules of the input flags. These tables hold both to the same ones.

// acceptedFlags are the flags of `forgeyard acquire` that the input takes. It refuses all others.
var acceptedFlags = []string{
	"by", "expected-version", "heir", "holder", "if-kept", "keep-despite-failure", "keep-for", "lineage", "link",
	"operation", "override-freeze", "patient", "priority", "reservation", "status-file", "units",
}

func joinLines(lines ...string) string { return strings.Join(lines, "\n") }

// forEachWrapper runs a test for each wrapper, at a site of its own.
func forEachWrapper(t *testing.T, test func(t *testing.T, s *site, w wrapper)) {
	for name, w := range wrappers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newSite(t), w)
		})
	}
}

// runToEnd runs a job, and returns its log.
func (w wrapper) runToEnd(j *job, with inputs, script string) string {
	w.awaitEnd(w.start(j, with, script))
	return j.readLog()
}

// requireSuccess runs a job whose script must succeed, and returns its log.
func (w wrapper) requireSuccess(j *job, with inputs, script string) string {
	j.t.Helper()
	log := w.runToEnd(j, with, script+" && touch succeeded")
	require.FileExists(j.t, j.path("repo/succeeded"))
	return log
}

// readLease returns the one lease on a scope.
func (s *site) readLease(t *testing.T, scope string) *pb.Lease {
	t.Helper()
	var list pb.ListLeasesResponse
	require.NoError(t, protojson.Unmarshal([]byte(s.MustRun("leases", "--scope", scope, "-o", "json")), &list))
	require.Len(t, list.GetLeases(), 1)
	return list.GetLeases()[0].GetLease()
}

func TestFlags_AreData(t *testing.T) {
	t.Parallel()
	const by = `"a  b" 'c' $(touch ran) ` + "`touch ran`" + ` * \n; =&d`
	const flags = "\r\n  --by " + by + " \r\n\r\n--holder=deployment:*\r\n\t--lineage  pipeline 77/a=b\r\n--patient\r\n"
	forEachWrapper(t, func(t *testing.T, s *site, w wrapper) {
		j := w.start(s.newJob(t), inputs{"scope": prod, "flags": flags}, work).awaitLog(holding)

		held := s.readLease(t, prod)
		j.finishWork(0)
		w.awaitEnd(j)

		require.Equal(t, by, held.GetOrigin().GetBy())
		require.Equal(t, "*", held.GetHolder().GetId())
		require.Equal(t, "pipeline 77/a=b", held.GetLineage())
		require.NoFileExists(t, j.path("repo/ran"))
		require.Equal(t, success, s.awaitEnding(t, prod))
	})
}

func TestFlags_AreDataUnderActAndGitLabCILocal(t *testing.T) {
	t.Parallel()
	const by = `'c' $(touch ran) ` + "`touch ran`" + ` *`
	for name, start := range holders {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			j := start(s.newJob(t), inputs{"scope": prod, "flags": joinLines("--by="+by, "--lineage=pipeline-77", "")}).awaitLog(holding)

			require.Equal(t, by, s.readLease(t, prod).GetOrigin().GetBy())

			j.finishWork(0)
			require.True(t, j.awaitExit())
			require.Equal(t, success, s.awaitEnding(t, prod))
		})
	}
}

func TestFlags_RejectsALineThatIsNotOneFlag(t *testing.T) {
	t.Parallel()
	const noFlag = "must read --name, --name=value or --name value"
	rows := map[string]struct{ flags, message string }{
		"a scope":          {joinLines("--patient", "", staging), "entry 2 " + noFlag},
		"end of flags":     {"--", noFlag},
		"short":            {"-h", noFlag},
		"one dash":         {"-socket=/tmp/other", noFlag},
		"typographic dash": {"--with–key=false", noFlag},
		"no name":          {"=secret", noFlag},
		"abbreviation":     {"--sco=" + staging, "unknown flag: --sco"},
		"no value":         {joinLines("--operation", "--patient"), "--operation lacks its value"},
		"empty value":      {"--lineage=", "--lineage has an empty value"},
		"two flags":        {"--operation rollback --link https://ci:secret@example.com", "--operation is followed by another flag"},
		"quotes":           {`--operation "rollback"`, "--operation has quotes"},
		"comment":          {"--operation rollback # to 41", "--operation has a comment"},
		"space before =":   {"--operation = rollback", "--operation has a space beside ="},
		"space after =":    {"--operation= rollback", "--operation has a space beside ="},
		"keep":             {"--keep-for 1h", "--keep-for:? needs --lineage"},
		"if kept":          {"--if-kept", "--if-kept:? needs --lineage"},
	}
	forEachWrapper(t, func(t *testing.T, s *site, w wrapper) {
		for name, c := range rows {
			t.Run(name, func(t *testing.T) {
				j := s.newJob(t)
				log := w.runToEnd(j, inputs{"scope": prod, "flags": c.flags}, "touch started")
				require.Regexp(t, c.message, log)
				require.NotContains(t, log, "secret")
				require.NoFileExists(t, j.path("repo/started"))
			})
		}
	})
}

// A new flag of `forgeyard acquire` fails this test until it is accepted or refused.
func TestFlags_RejectsTheFlagsOfTheAction(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	_, help := s.RunAsJob(s.runner, "acquire", "--help")
	names := []string{"help"}
	for _, match := range regexp.MustCompile(`(?m)^  (?:-\w,|   ) --([a-z-]+)`).FindAllStringSubmatch(help, -1) {
		if !slices.Contains(acceptedFlags, match[1]) {
			names = append(names, match[1])
		}
	}
	require.Subset(t, names, []string{"scope", "format", "socket", "config"})
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			log := wrappers["action"].runToEnd(s.newJob(t), inputs{"scope": prod, "flags": "--" + name + " 1"}, "true")
			require.Regexp(t, "flags: --"+name+" is (set by|reserved for) the", log)
		})
	}
}

func TestFlags_RollbackIsNotReplacedAndOverridesAFreeze(t *testing.T) {
	t.Parallel()
	forEachWrapper(t, func(t *testing.T, s *site, w wrapper) {
		running := w.start(s.newJob(t), inputs{"scope": prod, "ordinal": "42"}, work).awaitLog(holding)
		flags := joinLines("--operation rollback", "--override-freeze 42 breaks --login", "--priority=9")
		step := "forgeyard run --lock-only --scope " + prod + " -- touch rolled-back"
		rollback := w.start(s.newJob(t), inputs{"scope": prod, "mode": "latest", "ordinal": "41", "flags": flags}, step).awaitLog(waiting)
		w.start(s.newJob(t), inputs{"scope": prod, "mode": "latest", "ordinal": "43"}, "true").awaitLog(waiting)
		s.MustRun("freeze", prod, "--for", "1h", "--reason", "42 is bad")

		running.finishWork(0)
		w.awaitEnd(rollback)

		require.FileExists(t, rollback.path("repo/rolled-back"))
		s.MustRun("unfreeze", prod, "--reason", "41 is back") // so that the job of 43 ends
	})
}

func TestFlags_KeepAScopeOnlyAfterASuccess(t *testing.T) {
	t.Parallel()
	keep := joinLines("--lineage=pipeline-77", "--keep-for=1h")
	const step = "forgeyard run --lock-only --scope " + prod + " -- true"
	forEachWrapper(t, func(t *testing.T, s *site, w wrapper) {
		log := w.requireSuccess(s.newJob(t), inputs{"scope": prod, "flags": keep}, step)
		require.Contains(t, log, "is kept for the next job of pipeline-77")
		s.requireHeld(t, prod)

		failing := s.newJob(t)
		w.runToEnd(failing, inputs{"scope": prod, "flags": joinLines(keep, "--if-kept")}, step+" && touch started && false")

		require.FileExists(t, failing.path("repo/started"))
		s.requireFree(t, prod)
	})
}

func TestFlags_JobsOfOneLineageEndOnlyTheirOwnLeases(t *testing.T) {
	t.Parallel()
	const flags = "--lineage=pipeline-77"
	forEachWrapper(t, func(t *testing.T, s *site, w wrapper) {
		running := w.start(s.newJob(t), inputs{"scope": prod, "flags": flags}, work).awaitLog(holding)

		w.requireSuccess(s.newJob(t), inputs{"scope": staging, "flags": flags}, "true")
		s.requireFree(t, staging)
		refused := s.newJob(t)
		w.runToEnd(refused, inputs{"scope": prod, "flags": flags, "wait": "1s"}, "touch started")

		require.NoFileExists(t, refused.path("repo/started"))
		s.requireHeld(t, prod)
		running.finishWork(0)
		require.Equal(t, success, s.awaitEnding(t, prod))
	})
}

func TestFlags_LineageServesLaterUsesOfTheAction(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	uses := []inputs{
		{"scope": staging, "flags": "--lineage=pipeline-77"},
		{"scope": prod, "flags": "--keep-for=1h"},
		{"scope": prod, "flags": "--lineage=pipeline-78"},
	}

	j := s.newJob(t).startWorker(uses)
	require.False(t, j.awaitExit())
	require.Contains(t, j.readLog(), "--lineage differs from pipeline-77")
	s.requireFree(t, prod)

	require.True(t, s.newJob(t).startWorker(uses[:2]).awaitExit())
	s.requireFree(t, staging)
	s.runForgeyard(t, s.other, 0, "run", "--scope", prod, "--lineage", "pipeline-77", "--if-kept", "--", "true")
}

func TestFlags_LineageServesTheAfterScriptOfTheHiddenJob(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	with := inputs{"scope": prod, "flags": joinLines("--lineage=gitlab-$CI_PIPELINE_ID", "--link=https://example.com/changes/7")}
	const cleanup = `forgeyard renew --lineage gitlab-77 && forgeyard run --lock-only --scope ` + prod + ` --lineage gitlab-77 -- touch cleaned`

	j := s.newJob(t).startHiddenJob(plainShell.with("-id=77"), with, keys{"script": "true", "after_script": beforeRelease(cleanup)})

	require.Equal(t, "success", j.awaitStatus())
	require.FileExists(t, j.path("repo/cleaned"))
	require.Equal(t, success, s.awaitEnding(t, prod))
}

func TestFencedStep_SharesALeaseWithFlags(t *testing.T) {
	t.Parallel()
	flags := joinLines("--lineage=pipeline-77", "--if-kept", "--operation=rollback", "--override-freeze=42 is bad")
	for kind, step := range fencedSteps {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newSiteForScripts(t)
			s.runForgeyard(t, s.other, 0, "run", "--scope", prod, "--lineage", "pipeline-77", "--keep-for", "1h", "--", "true")
			s.MustRun("freeze", prod, "--for", "1h", "--reason", "42 is bad")

			j := s.newJob(t).startFencedWork([]inputs{{"scope": prod, "ordinal": "41", "flags": flags}}, step).awaitLog(holding)

			require.Contains(t, j.readLog(), "v41 has a token: true")
			j.finishWork(0)
			require.True(t, j.awaitExit())
		})
	}
}

func TestDefaultHolder_NamesTheRepositoryAndTheJob(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	starts := map[string]func(j *job, with inputs, repository, name string) *job{
		"action": func(j *job, with inputs, repository, name string) *job {
			j.env = append(j.env, "GITHUB_REPOSITORY="+repository, "GITHUB_JOB="+name)
			return j.startWorker([]inputs{with}, "true")
		},
		"component": func(j *job, with inputs, repository, name string) *job {
			variables := keys{"CI_PROJECT_PATH": repository, "CI_JOB_NAME": name}
			return j.startComponent(plainShell, with, keys{"script": "true", "variables": variables})
		},
	}
	for name, c := range map[string]struct{ repository, job, want string }{
		"plain":   {"acme/web-shop", "deploy", `^acme/web-shop/deploy-\d+$`},
		"unusual": {"acme/shop", "deploy: [eu\n\u202e 1]x", `^acme/shop/deploy-eu-1-x-\d+$`},
		"long":    {strings.Repeat("group/", 50) + "shop", strings.Repeat("aä", 200), `/shop/a-a-`},
	} {
		for wrapper, start := range starts {
			t.Run(wrapper+"/"+name, func(t *testing.T) {
				scope := "acme/environment:" + wrapper + "-" + name
				start(s.newJob(t), inputs{"scope": scope}, c.repository, c.job)
				require.Regexp(t, c.want, s.awaitEndedLease(t, scope).GetHolder().GetId())
			})
		}
	}
}
