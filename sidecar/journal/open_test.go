package journal_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOpen_WritesNothingToACompleteFile(t *testing.T) {
	t.Parallel()
	cfg := config(t)
	require.NoError(t, open(t, cfg).Close())
	before, err := os.ReadFile(cfg.Path)
	require.NoError(t, err)

	open(t, cfg)
	after, err := os.ReadFile(cfg.Path)
	require.NoError(t, err)
	require.True(t, bytes.Equal(before, after), "a commit can fail on a full disk")
}
