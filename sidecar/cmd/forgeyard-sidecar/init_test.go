package main

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar"
)

// dirWithCA returns a new directory with ca.pem, whose path is short enough for a socket.
func dirWithCA(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "init")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	require.NoError(t, ca.Save(dir))
	return dir
}

func runInit(t *testing.T, stdin string, args ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	root := newRootCommand(nil)
	root.SetIn(strings.NewReader(stdin))
	root.SetOut(&out)
	require.NoError(t, cmdline.SetArgs(root, append([]string{"init", "--node", "007"}, args...)))
	err := cmdline.Execute(t.Context(), root)
	return out.String(), err
}

func TestInitWritesAConfigurationThatPassesTheCheck(t *testing.T) {
	t.Parallel()
	from := dirWithCA(t)
	dir := filepath.Join(from, "a: #b")
	out, err := runInit(t, "s3cret\r\n", "--dir", dir, "--ca-file", from+"/ca.pem", "--authority", "a.example, ::1", "--provider", "plans=https://plans.example/v1")
	require.NoError(t, err)
	require.Contains(t, out, "forgeyard run --confine ")
	require.NotContains(t, out, "s3cret")
	require.NoError(t, runCLI(t.Context(), []string{"check-config", "-c", dir + "/sidecar.yaml"}, nil, io.Discard))

	cfg := sidecar.DefaultConfig()
	require.NoError(t, conffile.Load(&cfg, conffile.Sources{Path: dir + "/sidecar.yaml"}))
	require.Equal(t, "007", cfg.Node)
	require.Equal(t, sidecar.AuthorityConfig{
		Addresses:          []string{"a.example:7400", "[::1]:7400"},
		OperatorAPIAddress: "a.example:7401",
		CAFile:             dir + "/ca.pem",
		JoinTokenFile:      dir + "/join.token",
	}, cfg.Authority)
	require.Equal(t, []sidecar.ProviderConfig{{Name: "plans", URL: "https://plans.example/v1"}}, cfg.Providers)
	token, err := conffile.ReadSecret(cfg.Authority.JoinTokenFile)
	require.NoError(t, err)
	require.Equal(t, "s3cret", token)
	info, err := os.Stat(cfg.Authority.JoinTokenFile)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
}

func TestInit_PrintsARunWithTheSocketOfItsDirectory(t *testing.T) {
	t.Parallel()
	dir := dirWithCA(t)
	out, err := runInit(t, "token", "--dir", dir)
	require.NoError(t, err)
	require.Contains(t, out, "forgeyard run --confine --socket "+dir+"/sidecar/sidecar.sock --scope acme/environment:prod --wait 30m -- ./deploy.sh\n")
	require.Contains(t, out, "This run has --confine, because ")
}

func TestInitReadsTheCAFromAPipe(t *testing.T) {
	t.Parallel()
	ca, err := os.ReadFile(dirWithCA(t) + "/ca.pem")
	require.NoError(t, err)
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	_, err = w.Write(ca)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	dir := t.TempDir()
	_, err = runInit(t, "token", "--dir", dir, "--ca-file", fmt.Sprint("/dev/fd/", r.Fd()))
	require.NoError(t, err)
	copied, err := os.ReadFile(dir + "/ca.pem")
	require.NoError(t, err)
	require.Equal(t, ca, copied)
}

func TestInitOverwritesNothingOfTheOperator(t *testing.T) {
	t.Parallel()
	dir := dirWithCA(t)
	placeholder, err := os.ReadFile("../../../deploy/packages/sidecar/sidecar.yaml")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(dir+"/sidecar.yaml", placeholder, 0o600))
	_, err = runInit(t, "first", "--dir", dir, "--ca-file", dirWithCA(t)+"/ca.pem")
	require.ErrorContains(t, err, "ca.pem exists, and is not overwritten")
	require.NoFileExists(t, dir+"/join.token")

	_, err = runInit(t, "second", "--dir", dir)
	require.NoError(t, err, "after a change of the package's file, package setup needs its new hash too")
	_, err = runInit(t, "third", "--dir", dir)
	require.ErrorContains(t, err, "sidecar.yaml exists, and is not overwritten")
	require.Equal(t, 1, cmdline.ExitCode(err))
	token, err := conffile.ReadSecret(dir + "/join.token")
	require.NoError(t, err)
	require.Equal(t, "second", token)
}

func TestInitWritesNothingAfterAMistake(t *testing.T) {
	t.Parallel()
	dir := dirWithCA(t)
	ca, err := os.ReadFile(dir + "/ca.pem")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(dir+"/both.pem", append(ca, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte("key")})...), 0o600))
	for _, c := range []struct {
		stdin, flag, want string
		code              int
	}{
		{"", "--node=a", "standard input must be one join token", 2},
		{"hunter2 and more", "--node=a", "standard input must be one join token", 2},
		{"t", "--node=Runner 2", `"Runner 2"`, 2},
		{"t", "--authority=a.example:7400", "must be a host name or an IP address", 2},
		{"t", "--authority=", "must name a host", 2},
		{"t", "--provider=https://kim:hunter2@plans/?a=b", "--provider number 1: must be NAME=URL", 2},
		{"t", "--provider=plans=plans.example", `url "plans.example"`, 2},
		{"t", "--provider=plans=https://kim:hunter2@plans /x", "is not a valid URL", 2},
		{"t", "--provider=plans=tcp://kim:hunter2@plans", "must read tcp://host:port", 2},
		{"t", "--provider=plans=https://hunter2@plans", `"https://xxxxx@plans"`, 2},
		{"t", "--provider=plans=https://plans/v1?token=hunter2", `"https://plans/v1?xxxxx"`, 2},
		{"t", "--provider=plans=kim:hunter2@plans", `"xxxxx@plans"`, 2},
		{"t", "--authority=kim@a.example", "must be a host name or an IP address", 2},
		{"t", "--authority=https://kim:hunter2@a.example", "must be a host name or an IP address", 2},
		{"t", "--ports=7400", "must be the port for sidecars and that of the operator API", 2},
		{"t", "--ports=0,7401", "must be the port for sidecars and that of the operator API", 2},
		{"t", "--ca-fingerprint=hunter2", "must be sha256: and 64", 2},
		{"t", "--ca-fingerprint=", "must be sha256: and 64", 2},
		{"t", "--user=", "must be the name of a user", 2},
		{"t", "--user=ci", "--user is for the systemd unit", 2},
		{"t", "--start", "--start is for the systemd unit", 2},
		{"t", "--dir=", "must name a folder", 2},
		{"t", "--ca-file=" + dir + "/both.pem", "has a private key", 1},
		{"t", "--ca-file=" + dir + "/none", "copy ca.pem from the authority", 1},
	} {
		_, err := runInit(t, c.stdin, "--dir", dir, c.flag)
		require.ErrorContains(t, err, c.want, c.flag)
		require.NotContains(t, err.Error(), "hunter2")
		require.Equal(t, c.code, cmdline.ExitCode(err), c.flag)
		require.NoFileExists(t, dir+"/sidecar.yaml")
		require.NoFileExists(t, dir+"/join.token")
	}
}

func TestRunWithoutAConfigurationNamesInit(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, runCLI(t.Context(), []string{"run", "--config="}, nil, io.Discard), "no configuration: name a file with -c, create one with `forgeyard-sidecar init`")
	require.ErrorContains(t, runCLI(t.Context(), []string{"run"}, []string{"FORGEYARD_SIDECAR_NODE=n1"}, io.Discard), "data_dir", "variables are a configuration too")
}

func TestInitDoesNotPrintATokenThatIsGivenAsAnArgument(t *testing.T) {
	t.Parallel()
	_, err := runInit(t, "", "s3cret")
	require.EqualError(t, err, "`forgeyard-sidecar init` takes no argument: pass the join token on standard input")
}

func TestFindConfig_FallsBackToTheInstalledFile(t *testing.T) {
	t.Parallel()
	dir := dirWithCA(t)
	_, err := loadConfig(findConfig(newRunCommand(nil), nil, dir+"/sidecar.yaml"))
	require.ErrorIs(t, err, errNoConfig)

	_, err = runInit(t, "token", "--dir", dir, "--ports", "8400,8401")
	require.NoError(t, err)
	cfg, err := loadConfig(findConfig(newRunCommand(nil), nil, dir+"/sidecar.yaml"))
	require.NoError(t, err)
	require.Equal(t, []string{"localhost:8400"}, cfg.Authority.Addresses)
	require.Equal(t, "localhost:8401", cfg.Authority.OperatorAPIAddress)
}
