package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// The example is checked as users would check it, with files at its paths.
func TestTheExampleConfigurationPassesCheckConfig(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../../deploy/config/sidecar.yaml")
	require.NoError(t, err)
	dir := t.TempDir()
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	require.NoError(t, ca.Save(dir))
	require.NoError(t, os.WriteFile(dir+"/join.token", []byte("secret\n"), 0o600))
	path := filepath.Join(dir, "sidecar.yaml")
	for _, place := range []string{"/etc/forgeyard", "/var/lib"} {
		require.Contains(t, string(text), place+"/")
		text = bytes.ReplaceAll(text, []byte(place), []byte(dir))
	}
	require.NoError(t, os.WriteFile(path, text, 0o600))
	var out bytes.Buffer
	require.NoError(t, runCLI(t.Context(), []string{"check-config", "-c", path}, nil, &out))
	require.Equal(t, "OK\n", out.String())
}

// The unit relies on this check: what it passes must not fail at the start.
func TestCheckConfigTriesTheFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	require.NoError(t, ca.Save(dir))
	path := filepath.Join(dir, "sidecar.yaml")
	check := func(data string) error {
		text := "node: a\ndata_dir: " + data + "\nauthority: {addresses: ['h:1'], people_address: 'h:2', ca_file: " + dir + "/ca.pem, join_token_file: " + dir + "/join.token}\n"
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		return runCLI(t.Context(), []string{"check-config", "-c", path}, nil, &bytes.Buffer{})
	}
	err = check(dir + "/ca.pem")
	require.ErrorContains(t, err, "authority.join_token_file: open "+dir+"/join.token: no such file")
	require.ErrorContains(t, err, "data_dir: ")
	require.ErrorContains(t, err, "is not a folder")
	require.NoError(t, os.WriteFile(dir+"/join.token", nil, 0o600))
	require.ErrorContains(t, check(dir+"/data"), "join.token: is empty")
	require.NoError(t, os.WriteFile(dir+"/join.token", []byte("secret"), 0o600))
	require.NoError(t, check(dir+"/data"), "the first start makes the folder")
	require.NoError(t, os.Remove(dir+"/ca.pem"))
	require.ErrorContains(t, check(dir+"/data"), "authority.ca_file: ")

	// A node that has enrolled needs neither any more.
	require.NoError(t, os.Remove(dir+"/join.token"))
	require.NoError(t, os.Mkdir(dir+"/data", 0o700))
	for _, name := range []string{"node.pem", "authority-ca.pem"} {
		require.NoError(t, os.WriteFile(dir+"/data/"+name, nil, 0o600))
	}
	require.NoError(t, check(dir+"/data"))
}

func TestCheckConfig_WarnsOfAnUnresolvedHostUnlessSystemdRunsIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	require.NoError(t, ca.Save(dir))
	require.NoError(t, os.WriteFile(dir+"/join.token", []byte("secret"), 0o600))
	text := "node: a\ndata_dir: " + dir + "/data\nproviders: [{name: console, url: 'tcp://board.local:8002'}]\n" +
		"authority: {addresses: ['h:1'], people_address: 'h:2', ca_file: " + dir + "/ca.pem, join_token_file: " + dir + "/join.token}\n"
	require.NoError(t, os.WriteFile(dir+"/sidecar.yaml", []byte(text), 0o600))
	check := func(environ ...string) string {
		var out bytes.Buffer
		cmd := newCheckConfigCommand(environ)
		cmd.SetArgs([]string{"-c", dir + "/sidecar.yaml"})
		cmd.SetOut(&out)
		cmd.SetErr(&out)
		require.NoError(t, cmd.ExecuteContext(t.Context()))
		return out.String()
	}
	require.Regexp(t, "^warning: .*board.local.* list its address.*\nOK\n$", check())
	require.Equal(t, "OK\n", check("SYSTEMD_EXEC_PID="+strconv.Itoa(os.Getpid())))
}
