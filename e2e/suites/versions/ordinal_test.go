package versions_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// runBuild runs a job with an ordinal on prod, and returns what it has printed.
func (m *machine) runBuild(ordinal, script string, exitCode int) string {
	m.t.Helper()
	return m.userWith(m.old).startJob(m.nodes[0], prod, script, "--wait", "1m", "--ordinal", ordinal).requireExit(exitCode)
}

func TestStartedOrdinal_IsLoweredByTheReleaseBefore(t *testing.T) {
	t.Parallel()
	for name, openStore := range map[string]func(testing.TB) string{
		"sqlite":   func(testing.TB) string { return "" },
		"postgres": pgtest.Database,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := installRelease(t, previousRelease(t), openStore(t))
			m.runBuild("41", "true", 0)
			m.upgradeAllReplicas()
			m.runBuild("1000", "exit 3", 3)
			require.Contains(t, m.runBuild("42", "true", exitRefused), "1000 has already started")

			m.rollBackAllReplicas()
			m.runBuild("40", "true", exitRefused)
			m.userWith(m.old).retryCommand("lower-ordinal", prod, "--from", "41", "--to", "40", "--reason", "a mistake")

			m.upgradeAllReplicas()
			m.runBuild("42", "true", 0)
		})
	}
}

// The old site ignores a started ordinal. Its lowering takes back the one that the new site still has.
func TestStartedOrdinal_IsLoweredAtAnOldSite(t *testing.T) {
	t.Parallel()
	east, west := installRelease(t, previousRelease(t), ""), installRelease(t, previousRelease(t), "")
	east.becomesSite("east", east.new)
	west.becomesSite("west", west.old)
	west.joinSite(east)
	east.runBuild("41", "true", 0)
	east.runBuild("1000", "exit 3", 3)
	east.runBuild("42", "true", exitRefused)

	east.userWith(east.new).retryCommand("handover", "acme/*", "--to", "west", "--reason", "it is closer")
	west.runBuild("41", "true", 0)
	west.userWith(west.old).retryCommand("lower-ordinal", prod, "--from", "41", "--to", "40", "--reason", "a mistake")
	west.userWith(west.new).retryCommand("handover", "acme/*", "--to", "east", "--reason", "it is closer")

	east.runBuild("42", "true", 0)
}
