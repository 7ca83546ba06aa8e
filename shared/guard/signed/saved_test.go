package signed_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/text/textfile/savedtest"
)

func TestKeysAreReadHoweverTheyWereSaved(t *testing.T) {
	t.Parallel()
	file, err := signed.NewKeyFile()
	require.NoError(t, err)
	want, err := signed.ParseSigner(file)
	require.NoError(t, err)
	for way, raw := range savedtest.Ways(t, string(file)) {
		got, err := signed.ParseSigner(raw)
		require.NoError(t, err, way)
		require.Equal(t, want, got, way)
	}
	set, err := json.MarshalIndent(want.Public(), "", "  ")
	require.NoError(t, err)
	for way, raw := range savedtest.Ways(t, string(set)) {
		got, err := signed.ParseKeys(raw)
		require.NoError(t, err, way)
		require.Equal(t, want.Public(), got, way)
	}
}
