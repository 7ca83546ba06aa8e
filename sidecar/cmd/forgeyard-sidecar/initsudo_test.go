package main

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sudolist"
)

// playPackagedMachine makes a private /etc with the group of the package, and the user ci with the id 61001.
func playPackagedMachine(t *testing.T) {
	t.Helper()
	exectest.CoverEtc(t)
	require.NoError(t, os.WriteFile("/etc/passwd", []byte("root:x:0:0::/root:/bin/sh\nci:x:61001:61001::/:/bin/sh\n"), 0o644))
	require.NoError(t, os.WriteFile("/etc/group", []byte("root:x:0:\nforgeyard:x:61002:\n"), 0o644))
}

func TestInit_ListsTheUserForSudo(t *testing.T) {
	t.Parallel()
	playPackagedMachine(t)
	out, err := runInit(t, "token", "--ca-file", dirWithCA(t)+"/ca.pem", "--user", "ci", "--allow-sudo")
	require.NoError(t, err)
	require.True(t, sudolist.IsListed(61001))
	require.Contains(t, out, "can give it root")
	require.Contains(t, out, "as ci:\n  forgeyard run --scope ")
	require.NotContains(t, out, "connect://")
}

func TestInit_ListsNobodyWithoutTheFlag(t *testing.T) {
	t.Parallel()
	playPackagedMachine(t)
	_, err := runInit(t, "token", "--ca-file", dirWithCA(t)+"/ca.pem", "--user", "ci")
	require.NoError(t, err)
	require.NoFileExists(t, sudolist.Path)
}

func TestInit_OnlyListsTheUserOnAMachineThatIsSetUp(t *testing.T) {
	t.Parallel()
	playPackagedMachine(t)
	require.NoError(t, os.Mkdir(packagedDir, 0o755))
	require.NoError(t, os.WriteFile(packagedConfig, []byte("node: ours\n"), 0o640))
	require.NoError(t, os.WriteFile(sudolist.Path, []byte("# ours\r\n7"), 0o600))
	for range 2 {
		var out strings.Builder
		root := newRootCommand(nil)
		root.SetIn(strings.NewReader(""))
		root.SetOut(&out)
		require.NoError(t, cmdline.SetArgs(root, []string{"init", "--user", "ci", "--allow-sudo"}))
		require.NoError(t, cmdline.Execute(t.Context(), root))
		require.Contains(t, out.String(), "nothing else was changed")
		text, err := sudolist.Read()
		require.NoError(t, err)
		require.Equal(t, "# ours\r\n7\n61001 # ci\n", text)
	}
	info, err := os.Stat(sudolist.Path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o644), info.Mode())
	require.NoFileExists(t, userDropIn)
}

func TestInit_RejectsAllowSudoThatCannotWork(t *testing.T) {
	t.Parallel()
	playPackagedMachine(t)
	ca := dirWithCA(t) + "/ca.pem"
	_, err := runInit(t, "token", "--ca-file", ca, "--allow-sudo")
	require.ErrorContains(t, err, "--allow-sudo needs --user")

	require.NoError(t, os.Mkdir(packagedDir, 0o755))
	require.NoError(t, os.Chown(packagedDir, 61001, 0))
	_, err = runInit(t, "token", "--ca-file", ca, "--user", "ci", "--allow-sudo")
	require.ErrorIs(t, err, sudolist.ErrUntrusted)
	require.NoFileExists(t, packagedConfig)
}

func TestInit_NamesABadLineOfTheList(t *testing.T) {
	t.Parallel()
	playPackagedMachine(t)
	require.NoError(t, os.Mkdir(packagedDir, 0o755))
	require.NoError(t, os.WriteFile(sudolist.Path, []byte("deploy\n"), 0o644))
	out, err := runInit(t, "token", "--ca-file", dirWithCA(t)+"/ca.pem", "--user", "ci", "--allow-sudo")
	require.NoError(t, err)
	require.Contains(t, out, `allow-sudo:1: "deploy" is not a user id`)
	require.True(t, sudolist.IsListed(61001))
}
