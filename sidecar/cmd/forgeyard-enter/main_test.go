//go:build linux

package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/entrance"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sudolist"
)

const (
	user         = 61001
	otherUser    = 61002
	furtherGroup = 61003
)

// TestMain lets this binary stand in for the program, and for the run that starts it.
func TestMain(m *testing.M) {
	switch {
	case os.Args[0] == entrance.Name:
		main()
	case len(os.Args) == 2 && os.Args[1] == "works":
		fmt.Print(entrance.Program(os.Args[0]).Works())
	default:
		os.Exit(m.Run())
	}
}

func copyProgram(t *testing.T) string {
	t.Helper()
	exectest.NeedRoot(t, "file capabilities")
	exectest.NeedNamespaces(t)
	self, err := os.Executable()
	require.NoError(t, err)
	return exectest.CopyForAll(t, self, 0o755)
}

func install(t *testing.T) string {
	t.Helper()
	program := copyProgram(t)
	out, err := exec.Command("setcap", "cap_sys_admin,cap_sys_chroot,cap_setpcap=p", program).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return program
}

func commandOf(uid uint32, args ...string) *exec.Cmd {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir = "/usr"
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid, Groups: []uint32{furtherGroup}}}
	return cmd
}

// startUnshare returns the folder in /proc of a process with new namespaces.
func startUnshare(t *testing.T, uid uint32, flags ...string) string {
	t.Helper()
	args := append([]string{"unshare", "--net", "--mount"}, flags...)
	return startWaiting(t, commandOf(uid, args...))
}

// startWaiting adds a shell that waits to the arguments of cmd, and returns its folder in /proc.
func startWaiting(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	cmd.Args = append(cmd.Args, "sh", "-c", "echo ready; read -r line")
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		in.Close()
		_ = cmd.Wait() // read fails at the end of its input
	})
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(t, err)
	return "/proc/" + strconv.Itoa(cmd.Process.Pid)
}

// runScript joins the network of one process and the mounts of another, as user. With "" it joins no mounts.
func runScript(t *testing.T, program, networkOf, mountsOf, script string, flags ...string) (string, error) {
	t.Helper()
	cmd := commandOf(user, program, "-network=3")
	cmd.Args[0] = entrance.Name
	paths := []string{networkOf + "/ns/net"}
	if mountsOf != "" {
		cmd.Args = append(cmd.Args, "-mounts=4", "-folder=5")
		paths = append(paths, mountsOf+"/ns/mnt", mountsOf+"/cwd")
	}
	cmd.Args = append(cmd.Args, flags...)
	cmd.Args = append(cmd.Args, "--", "/bin/sh", "sh", "-c", script)
	cmd.Env = []string{"PATH=/usr/bin:/bin", "TMPDIR=/var/tmp"}
	for _, path := range paths {
		file, err := os.Open(path)
		require.NoError(t, err)
		defer file.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// startInContainer is startUnshare for user, inside a user namespace of root.
func startInContainer(t *testing.T) string {
	t.Helper()
	cmd := commandOf(user, "unshare", "--map-root-user", "--net", "--mount")
	ids := []syscall.SysProcIDMap{{Size: 65536}}
	cmd.SysProcAttr.Cloneflags = unix.CLONE_NEWUSER
	cmd.SysProcAttr.UidMappings = ids
	cmd.SysProcAttr.GidMappings = ids
	cmd.SysProcAttr.GidMappingsEnableSetgroups = true
	return startWaiting(t, cmd)
}

func TestEnter_RefusesTheNamespacesOfOthers(t *testing.T) {
	program := install(t)
	own := startUnshare(t, user, "--map-root-user")
	const refusal = "this user has not made it, or has made it inside another user namespace; the command was not started\n"
	for name, other := range map[string]string{
		"the machine":                         "/proc/self",
		"a container of root":                 startUnshare(t, 0),
		"another user":                        startUnshare(t, otherUser, "--map-root-user"),
		"its own, inside a container of root": startInContainer(t),
		"its own, two levels down":            startUnshare(t, user, "--map-root-user", "unshare", "--user", "--net", "--mount"),
	} {
		out, err := runScript(t, program, other, own, "echo started")
		require.Error(t, err, name)
		require.Equal(t, "forgeyard-enter: join the network namespace: "+refusal, out, name)

		out, err = runScript(t, program, own, other, "echo started")
		require.Error(t, err, name)
		require.Equal(t, "forgeyard-enter: join the mount namespace: "+refusal, out, name)
	}
}

func TestEnter_LeavesNoRightAndNoDescriptor(t *testing.T) {
	program := install(t)
	own := startUnshare(t, user, "--map-root-user")
	setuidID := exectest.CopyForAll(t, "/usr/bin/id", 0o755|os.ModeSetuid)
	runInBothWays := func(script string) (outside, inside string) {
		cmd := commandOf(user, "sh", "-c", script)
		cmd.ExtraFiles = make([]*os.File, 3) // so that both lack what this test has inherited at 3 to 5
		plain, err := cmd.Output()
		require.NoError(t, err)
		inside, err = runScript(t, program, own, own, script)
		require.NoError(t, err, inside)
		return string(plain), inside
	}

	outside, inside := runInBothWays("grep ^Cap /proc/$$/status; ls /proc/$$/fd; true")
	require.Contains(t, inside, "CapPrm:\t0000000000000000\n")
	require.Equal(t, outside, inside)

	outside, inside = runInBothWays(setuidID + " -u")
	require.Equal(t, "0\n", outside)
	require.Equal(t, fmt.Sprintln(user), inside)
}

// listUser makes a new list with user. It needs exectest.CoverEtc.
func listUser(t *testing.T) {
	t.Helper()
	runAsRoot(t, fmt.Sprintf(`rm -rf forgeyard real; umask 022; mkdir forgeyard; printf '# ci\r\n\r\n%d\r\n' >%s`, user, sudolist.Path))
}

func runAsRoot(t *testing.T, script string) {
	t.Helper()
	out, err := exec.Command("sh", "-ec", "cd /etc; "+script).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func TestEnter_AllowsSetuidOnlyForAListedUser(t *testing.T) {
	exectest.CoverEtc(t)
	program := install(t)
	own := startUnshare(t, user, "--map-root-user")
	setuidID := exectest.CopyForAll(t, "/usr/bin/id", 0o755|os.ModeSetuid)
	readEffectiveID := func(mountsOf string) string {
		out, err := runScript(t, program, own, mountsOf, setuidID+" -u")
		require.NoError(t, err, out)
		return out
	}

	listUser(t)
	require.Equal(t, "0\n", readEffectiveID(""))
	require.Equal(t, fmt.Sprintln(user), readEffectiveID(own), "with mounts")

	for _, change := range []string{
		fmt.Sprintf("echo %d >forgeyard/allow-sudo", otherUser),
		"rm forgeyard/allow-sudo",
		"rm -r forgeyard",
		fmt.Sprintf("chown %d forgeyard/allow-sudo", user),
		fmt.Sprintf("chown %d forgeyard", user),
		"chmod g+w forgeyard/allow-sudo",
		"chmod o+w forgeyard/allow-sudo",
		"chmod g+w forgeyard",
		"chmod o+w forgeyard",
		"mv forgeyard/allow-sudo real; ln -s /etc/real forgeyard/allow-sudo",
		"mv forgeyard real; ln -s real forgeyard",
		"rm forgeyard/allow-sudo; mkfifo -m 644 forgeyard/allow-sudo",
	} {
		listUser(t)
		runAsRoot(t, change)
		require.Equal(t, fmt.Sprintln(user), readEffectiveID(""), change)
	}
}

func TestEnter_LeavesAListedUserNoCapability(t *testing.T) {
	exectest.CoverEtc(t)
	listUser(t)
	program := install(t)
	own := startUnshare(t, user, "--map-root-user")

	const script = "grep -E '^(Cap[^B]|NoNewPrivs)' /proc/$$/status; ls /proc/$$/fd; true"
	cmd := commandOf(user, "sh", "-c", script)
	cmd.ExtraFiles = make([]*os.File, 1) // so that both lack what this test has inherited at 3
	outside, err := cmd.Output()
	require.NoError(t, err)
	inside, err := runScript(t, program, own, "", script)
	require.NoError(t, err, inside)
	require.Contains(t, inside, "CapPrm:\t0000000000000000\n")
	require.Equal(t, string(outside), inside)

	setuidGrep := exectest.CopyForAll(t, "/usr/bin/grep", 0o755|os.ModeSetuid)
	out, err := runScript(t, program, own, "", setuidGrep+" ^CapPrm /proc/self/status")
	require.NoError(t, err, out)
	var ofRoot uint64
	_, err = fmt.Sscanf(out, "CapPrm: %x", &ofRoot)
	require.NoError(t, err, out)
	require.NotZero(t, ofRoot&(1<<unix.CAP_CHOWN))
	require.Zero(t, ofRoot&(1<<unix.CAP_NET_ADMIN))
}

func TestEnter_KeepsTheProcessAsItIs(t *testing.T) {
	program := install(t)
	own := startUnshare(t, user, "--map-root-user")
	readLink := func(path string) string {
		target, err := os.Readlink(path)
		require.NoError(t, err)
		return target + "\n"
	}
	for _, c := range []struct {
		script string
		flags  []string
		want   string
	}{
		{script: "readlink /proc/self/ns/net /proc/self/ns/mnt", want: readLink(own+"/ns/net") + readLink(own+"/ns/mnt")},
		{script: "readlink /proc/self/ns/user", want: readLink("/proc/self/ns/user")},
		{script: "id -G; pwd -P", want: fmt.Sprintf("%d %d\n/usr\n", user, furtherGroup)},
		{script: "ulimit -s", flags: []string{"-stack-limit=1048576"}, want: "1024\n"},
		{script: "echo ${GOTRACEBACK-unset}", want: "unset\n"},
		{script: "echo $GOTRACEBACK", flags: []string{"-traceback=GOTRACEBACK=all"}, want: "all\n"},
	} {
		out, err := runScript(t, program, own, own, c.script, c.flags...)
		require.NoError(t, err, out)
		require.Equal(t, c.want, out, c.script)
	}
}

func TestWorks_NeedsTheCapabilities(t *testing.T) {
	works := func(args ...string) string {
		out, err := commandOf(user, append(args, "works")...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	program := install(t)
	require.Equal(t, "true", works(program))
	require.Equal(t, "false", works("setpriv", "--no-new-privs", program))
	require.Equal(t, "false", works(copyProgram(t)))
}
