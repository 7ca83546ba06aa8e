package operator_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
)

func TestWhatTheFileLacksIsSaidAtOnce(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "operator.yaml")
	require.NoError(t, os.WriteFile(file, []byte("ca: ca.pem\n"), 0o600))
	_, err := operator.Connect(file)
	require.ErrorContains(t, err, "address")
	require.ErrorContains(t, err, "token_file")
}

// The file is named: the message of the library is about a header of the request.
func TestABrokenTokenIsRefusedByItsFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	require.NoError(t, ca.Save(dir))
	file, token := filepath.Join(dir, "operator.yaml"), filepath.Join(dir, "admin.token")
	require.NoError(t, os.WriteFile(file, []byte("address: localhost:7001\nca: "+dir+"/ca.pem\ntoken_file: "+token+"\n"), 0o600))
	require.NoError(t, os.WriteFile(token, []byte("one\ntwo\n"), 0o600))
	_, err = operator.Connect(file)
	require.ErrorContains(t, err, "read token: "+token+": has several lines")

	require.NoError(t, os.WriteFile(token, []byte("\xef\xbb\xbfone\r\n"), 0o600))
	a, err := operator.Connect(file)
	require.NoError(t, err)
	require.NoError(t, a.Close())
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// A token file is broken on purpose, so that the error shows which one was read.
func TestConnect_FindsPathsFromAnyDirectory(t *testing.T) {
	home := t.TempDir()
	beside := t.TempDir()
	working := t.TempDir()
	t.Setenv("HOME", home)
	t.Chdir(working)
	for _, path := range []string{home + "/both", beside + "/both", working + "/both", beside + "/only"} {
		writeFile(t, path, "")
	}
	for path, want := range map[string]string{
		"both":    "token: both: is empty",
		"~/both":  home + "/both: is empty",
		"only":    beside + "/only: is empty",
		"nowhere": beside + "/nowhere: no such file",
	} {
		_, err := operator.Connect(writeFile(t, beside+"/operator.yaml", "address: localhost:7001\ntoken_file: "+path))
		require.ErrorContains(t, err, want)
	}
}

func TestConnect_ShowsNoTokenInAnError(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"token: hunter2\ntoken_file: t":       "either token_file or token",
		"token: hunter2\nca: c\nca_pem: c":    "both ca and ca_pem",
		"token: hunter2\nca_pem: cut":         "holds no certificate",
		"token: \"hunter2\\nhunter2\"":        "has several lines",
		"token: [hunter2]":                    "must be a text",
		"tokn: hunter2":                       "unknown key",
		"token:hunter2\nsocket: s":            "line",
		"token: hunter2\ntoken: hunter2again": "already defined",
	} {
		_, err := operator.Connect(writeFile(t, t.TempDir()+"/operator.yaml", "address: localhost:7001\n"+text))
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}
