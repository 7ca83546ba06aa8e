package conffile_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/text/textfile/savedtest"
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

type secretFiles struct {
	TokenFile string `config:"token_file"`
	PIDFile   string `config:"pid_file"`
	Peers     []struct {
		Key string `config:"key"`
	} `config:"peers"`
}

const token = "Zk3v9Qw_1bT7-xLm0aPq5RsU8yNc2HdE4gJi6KoV1tB"

func TestLoad_HidesASecretThatStandsForItsFile(t *testing.T) {
	t.Parallel()
	for name, secret := range map[string]string{
		"token":       token,
		"JWT":         "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJjaSJ9." + token,
		"hexadecimal": strings.Repeat("0f", 32),
		"PEM":         "-----BEGIN PRIVATE KEY-----\nMC4CAQAw/BQYD\n-----END PRIVATE KEY-----\n",
	} {
		var fromFile, fromVariable secretFiles
		path := file(t, fmt.Sprintf("token_file: %q\npeers: [{key: %[1]q}]\n", secret))
		require.NoError(t, conffile.Load(&fromFile, conffile.Sources{Path: path}), name)
		require.NoError(t, conffile.Load(&fromVariable, conffile.Sources{EnvPrefix: "X", Environ: []string{"X_TOKEN_FILE=" + secret}}), name)

		for _, value := range []string{fromFile.TokenFile, fromFile.Peers[0].Key, fromVariable.TokenFile} {
			_, err := conffile.ReadSecret(value)
			require.ErrorContains(t, err, "save it in a file, and name that file here", name)
			require.NotContains(t, err.Error(), secret, name)
		}
	}
}

func TestLoad_KeepsTheNamesOfFiles(t *testing.T) {
	t.Parallel()
	load := func(path string) (c secretFiles) {
		require.NoError(t, conffile.Load(&c, conffile.Sources{Path: path}))
		return c
	}
	for _, name := range []string{"token", "/run/" + token, "tokens/" + token, token + ".token", "the-join-token-of-this-runner"} {
		require.Equal(t, name, load(file(t, "token_file: "+name)).TokenFile)
	}
	require.Equal(t, token, load(file(t, "pid_file: "+token)).PIDFile, "that file has no secret")

	path := file(t, "token_file: "+token)
	require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(path), token), nil, 0o600))
	require.Equal(t, token, load(path).TokenFile, "that file exists")
}
