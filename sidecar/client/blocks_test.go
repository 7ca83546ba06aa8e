package client_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

// The Python client is one file without dependencies, so it has a copy of the text.
func TestPythonClient_AdvisesTheSameStepAtABlockedScope(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("python/forgeyard.py")
	require.NoError(t, err)
	advice := lease.AdviseAtBlock("{scope}")
	require.True(t, strings.Contains(string(source), `"`+advice+`"`), "forgeyard.py lacks %q", advice)
}
