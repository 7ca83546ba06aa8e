package conffile_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/conffile"
	"github.com/forgeyard/concurrency/shared/textfile/savedtest"
)

// Editors and shells of Windows mark a file, end its lines in their way, or write
// UTF-16.
func TestASecretIsReadAsPeopleSaveIt(t *testing.T) {
	t.Parallel()
	for way, path := range savedtest.Files(t, "s3cret\n") {
		got, err := conffile.ReadSecret(path)
		require.NoError(t, err, way)
		require.Equal(t, "s3cret", got, way)
	}
	for name, text := range map[string]string{
		"plain": "s3cret", "line end": "s3cret\n", "Windows": "s3cret\r\n", "mark": "\xef\xbb\xbfs3cret\n",
		"spaces": " \ts3cret  \n\n", "no-break space": "s3cret\u00a0\n", "no width": "\u200bs3cret",
	} {
		got, err := conffile.ReadSecret(file(t, text))
		require.NoError(t, err, name)
		require.Equal(t, "s3cret", got, name)
	}
}

func TestABrokenSecretIsRefusedByItsFile(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"empty": "", "only a mark": "\xef\xbb\xbf\r\n", "two lines": "s3cret\nother\n", "letters": "s3crét", "binary": "s3\x00cret",
		"typographic quotes": "“s3cret”",
	} {
		path := file(t, text)
		_, err := conffile.ReadSecret(path)
		require.ErrorContains(t, err, path, name)
		require.NotContains(t, err.Error(), "s3", "a secret is not printed")
	}
	_, err := conffile.ReadSecret(filepath.Join(t.TempDir(), "none"))
	require.ErrorIs(t, err, os.ErrNotExist)
}
