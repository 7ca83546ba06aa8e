package shortdir_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

type failedTest struct{ testing.TB }

func (failedTest) Failed() bool { return true }

func TestOnlyTheLogsOfAFailedTestStay(t *testing.T) {
	var plain, passed, failed string
	t.Run("create", func(t *testing.T) {
		plain = shortdir.New(failedTest{t})
		passed = shortdir.NewForLogs(t)
		failed = shortdir.NewForLogs(failedTest{t})
		require.Less(t, len(plain), 20)
	})
	require.NoDirExists(t, plain)
	require.NoDirExists(t, passed)
	require.NoError(t, os.Remove(failed))
}
