package clients_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// oneMigration is a check that two branches can each pass, and fail together. It pauses first.
const oneMigration = `sh -ec 'echo paused; cat; test -z "$FORGEYARD_HOLD_KEY"; test "$(ls | grep -c ^0002-)" -le 1'`

func TestOwnMergesAreCheckedOneAtATime(t *testing.T) {
	p := newProject(t, "git")
	p.withRepository()
	p.open()
	p.sh(`for branch in 0002-orders 0002-users docs; do
			git switch -qc $branch main; touch $branch; git add $branch; git commit -qm $branch; git push -q ../shop.git $branch
		done
		cp "` + p.jobs + `/pre-receive" ../shop.git/hooks/`)
	files := func() string { return p.sh("git -C ../shop.git ls-tree --name-only main") }

	// The second branch is checked with the first one in main.
	first := p.launch(0, "merge 0002-orders "+oneMigration).prints("paused")
	second := p.launch(1, "merge 0002-users "+oneMigration).waits()
	require.Contains(t, first.ends(0), "0002-orders is merged")
	require.Contains(t, second.ends(1), "0002-users is not merged")
	require.Contains(t, p.launch(1, "merge 0002-orders false").ends(0), "0002-orders is already in main")
	require.Contains(t, p.launch(1, "merge nothing true").ends(1), "shop.git has no branch nothing")
	require.Equal(t, "0002-orders\n", files())

	// The guard refuses a push that goes around the queue.
	require.Contains(t, p.sh(`git merge -q --no-edit 0002-orders; ! git push "$ORIGIN" HEAD:main`), "token")

	// A merge that loses its lease during the check is refused, and its retry lands.
	former := p.launch(0, "merge docs "+oneMigration).prints("paused")
	former.lose("forgeyard/merge-target:main")
	former.isRefused(reason)
	require.Equal(t, "0002-orders\n", files())
	p.launch(1, "merge docs "+oneMigration).ends(0)
	require.Equal(t, "0002-orders\ndocs\n", files())
}
