package clients_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// oneMigration is a check that two branches can each pass, and fail together. It pauses first.
const oneMigration = `sh -ec 'echo paused; cat; test -z "$FORGEYARD_HOLD_KEY"; test "$(ls | grep -c ^0002-)" -le 1'`

func TestOwnMergesAreCheckedOneAtATime(t *testing.T) {
	p := newProject(t, "git")
	p.withRepository()
	p.startStack()
	p.runShell(`for branch in 0002-orders 0002-users docs; do
			git switch -qc $branch main; touch $branch; git add $branch; git commit -qm $branch; git push -q ../shop.git $branch
		done
		cp "` + p.jobs + `/pre-receive" ../shop.git/hooks/`)
	files := func() string { return p.runShell("git -C ../shop.git ls-tree --name-only main") }
	commitOf := func(branch string) string { return "COMMIT=" + strings.TrimSpace(p.runShell("git rev-parse "+branch)) }
	orders := commitOf("0002-orders")
	users := commitOf("0002-users")
	docs := commitOf("docs")

	// The second branch is checked with the first one in main.
	first := p.startScript(0, "merge 0002-orders "+oneMigration, orders).waitForText("paused")
	second := p.startScript(1, "merge 0002-users "+oneMigration, users).waitUntilQueued()
	require.Contains(t, first.requireExit(0), "0002-orders is merged")
	require.Contains(t, second.requireExit(1), "0002-users is not merged")
	require.Contains(t, p.startScript(1, "merge 0002-orders false", orders).requireExit(0), "0002-orders is already in main")
	require.Contains(t, p.startScript(1, "merge nothing true", orders).requireExit(1), "shop.git has no branch nothing")
	require.Equal(t, "0002-orders\n", files())

	// The guard refuses a push that goes around the queue.
	require.Contains(t, p.runShell(`git merge -q --no-edit 0002-orders; ! git push "$ORIGIN" HEAD:main`), "token")

	// A merge that loses its lease during the check is refused, and its retry lands.
	former := p.startScript(0, "merge docs "+oneMigration, docs, lockOnly).waitForText("paused")
	former.revokeLease("forgeyard/merge-target:main")
	former.isRefused(reason)
	require.Equal(t, "0002-orders\n", files())
	p.startScript(1, "merge docs "+oneMigration, docs).requireExit(0)
	require.Equal(t, "0002-orders\ndocs\n", files())
}

// pushCommit adds a file to a branch of the server, and returns the hash of that commit.
func (p *project) pushCommit(branch, file string) string {
	p.t.Helper()
	p.runShell("touch " + file + "; git add " + file + "; git commit -qm " + file)
	p.runShell("git push -q ../shop.git HEAD:refs/heads/" + branch)
	return strings.TrimSpace(p.runShell("git rev-parse HEAD"))
}

func TestOwnMerge_TakesOnlyTheReviewedCommit(t *testing.T) {
	p := newProject(t, "git")
	p.withRepository()
	p.startStack()
	files := func() string { return p.runShell("git -C ../shop.git ls-tree --name-only main") }
	first := p.pushCommit("feature", "first")
	killed := p.startScript(0, "merge feature "+pause, "COMMIT="+first).waitForText("paused")

	// These fail while the scope is held, so they do not wait for it.
	require.Contains(t, p.startScript(1, "merge feature true").requireExit(1), "COMMIT is not set")
	require.Contains(t, p.startScript(1, "merge feature true", "COMMIT=").requireExit(1), "COMMIT is not set")
	for _, commit := range []string{"feature", first[:12]} {
		require.Contains(t, p.startScript(1, "merge feature true", "COMMIT="+commit).requireExit(1), "is not a full hash")
	}

	// The branch moves during the wait. The merge before is killed in its check, which blocks nothing.
	waiting := p.startScript(1, "merge feature true", "COMMIT="+first).waitUntilQueued()
	second := p.pushCommit("feature", "second")
	require.NoError(t, killed.Kill())
	require.Contains(t, waiting.requireExit(1), "it is at "+second)
	require.Empty(t, files())

	// The branch moves during the check.
	checking := p.startScript(0, "merge feature "+pause, "COMMIT="+strings.ToUpper(second)).waitForText("paused")
	p.pushCommit("feature", "third")
	checking.requireExit(0)
	require.Equal(t, "first\nsecond\n", files())
}
