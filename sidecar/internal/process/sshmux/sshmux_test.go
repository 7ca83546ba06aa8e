package sshmux

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const folder = Folder("/tmp/forgeyard-ssh-1")

// TestMain lets this program be the target of the links.
func TestMain(m *testing.M) {
	ExecIfWrapper(os.Args)
	os.Exit(m.Run())
}

// wrapSSH returns the environment of a confined job.
func wrapSSH(t *testing.T) []string {
	exectest.SkipIfShort(t)
	self, err := os.Executable()
	require.NoError(t, err)
	env := []string{"PATH=" + filepath.Dir(findSSH(t)) + ":/usr/bin:/bin"}
	return makeTestFolder(t, env, self).PutOnPath(env)
}

func makeTestFolder(t *testing.T, env []string, program string, tools ...string) Folder {
	own, err := MakeFolder(env, program, tools...)
	require.NoError(t, err)
	t.Cleanup(own.Remove)
	return own
}

func findSSH(t *testing.T) string {
	exectest.SkipIfShort(t)
	ssh, err := exec.LookPath("ssh")
	if err != nil && os.Getenv("CI") == "" {
		t.Skip("ssh is not installed")
	}
	require.NoError(t, err)
	return ssh
}

func TestReplaceControlPath_MapsEachPathToOneOfTheRun(t *testing.T) {
	ssh := findSSH(t)
	pathOf := func(line string) string {
		args := folder.replaceControlPath(ssh, strings.Fields("-F none "+line))
		path := queryControlPath(ssh, args)
		require.Equal(t, string(folder), filepath.Dir(path), args)
		return path
	}

	shared := pathOf("-o ControlPath=/run/%h web1 true")
	for _, line := range []string{
		"-S /run/web1 web1", "-vS/run/web1 -l me web1 -- true", "web1 -S /run/web1 grep -S x", "-S /run/web1 -- web1 true", "-S /run/%h -O exit web1",
	} {
		require.Equal(t, shared, pathOf(line), line)
	}
	require.NotEqual(t, shared, pathOf("-o ControlPath=/run/%h web2 true"))
}

func TestReplaceControlPath_KeepsTheRemoteCommand(t *testing.T) {
	args := folder.replaceControlPath(findSSH(t), strings.Fields("-F none -S /run/a web1 -p 22 ls -l -S /"))

	require.Equal(t, strings.Fields("ls -l -S /"), args[len(args)-4:])
}

func TestReplaceControlPath_LeavesOtherCallsAlone(t *testing.T) {
	ssh := findSSH(t)
	for _, line := range []string{"web1 true", "-S none web1", "-V", "--nonsense", "-S " + string(folder) + "/own web1"} {
		args := strings.Fields("-F none " + line)
		require.Equal(t, args, folder.replaceControlPath(ssh, slices.Clone(args)))
	}

	script := filepath.Join(t.TempDir(), "ssh")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\nexec other -o controlpersist=no \"$@\"\n"), 0o755))
	require.False(t, isOpenSSH(script))
	require.False(t, isOpenSSH("/bin/sh"))
	require.True(t, isOpenSSH(ssh))
}

func TestContainsWord_FindsItOnTheBorderOfTwoParts(t *testing.T) {
	const word = openSSHOption
	for offset := partBytes - 2*len(word); offset <= partBytes+len(word); offset++ {
		before := strings.Repeat("x", offset)
		require.True(t, containsWord(strings.NewReader(before+word), word), offset)
		require.False(t, containsWord(strings.NewReader(before+word[:len(word)-1]), word), offset)
	}
}

func TestReplaceControlPath_ShortensALongPathInTheFolder(t *testing.T) {
	ssh := findSSH(t)
	long := string(folder) + "/" + strings.Repeat("x", maxControlPathLength-len(folder))

	args := folder.replaceControlPath(ssh, []string{"-F", "none", "-S", long, "web1"})

	require.Regexp(t, "^"+string(folder)+"/[0-9a-f]{16}$", queryControlPath(ssh, args))
}

func TestStopMaster_FollowsNoLinkOutOfTheFolder(t *testing.T) {
	outside, inside := t.TempDir(), t.TempDir()
	require.NoError(t, syscall.Mknod(outside+"/s", syscall.S_IFSOCK|0o600, 0))
	require.NoError(t, os.Symlink(outside, inside+"/user"))
	root, err := os.OpenRoot(inside)
	require.NoError(t, err)
	defer root.Close()

	require.ErrorContains(t, stopMaster(root, "user/s"), "escapes")
}

func TestAddAnsibleVariable_KeepsTheUsersValue(t *testing.T) {
	t.Setenv("HOME", "/nowhere")
	own := []string{ansibleVariable + "=/run/mine"}

	require.Equal(t, own, folder.AddAnsibleVariable(own))
	require.Equal(t, []string{ansibleVariable + "=" + string(folder)}, folder.AddAnsibleVariable(nil))
	require.Empty(t, Folder("").AddAnsibleVariable(nil))
}

func TestMakeFolder_LeavesAScriptFirstOnThePath(t *testing.T) {
	scripts := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(scripts, "ssh"), []byte("#!/bin/sh\n"), 0o755))
	env := []string{"PATH=" + scripts + ":" + filepath.Dir(findSSH(t))}

	require.Equal(t, env, makeTestFolder(t, env, "/bin/false").PutOnPath(env))
}

func TestMakeFolder_RemembersOnlyTheProgramThatItHasChecked(t *testing.T) {
	ssh := findSSH(t)

	own := makeTestFolder(t, []string{"PATH=" + filepath.Dir(ssh)}, "/bin/false")

	require.True(t, own.hasChecked(ssh))
	require.False(t, own.hasChecked("/opt/other/ssh"))
}

func TestExecIfWrapper_FindsTheClientWithoutAPath(t *testing.T) {
	exectest.SkipIfShort(t)
	script := exec.Command("/bin/sh", "-c", `env -i "$(command -v ssh)" -V`)
	script.Env = wrapSSH(t)

	out, err := script.CombinedOutput()

	require.NoError(t, err, string(out))
	require.Contains(t, string(out), "OpenSSH")
}

// installCat returns an environment whose only program is cat.
func installCat(t *testing.T) []string {
	programs := t.TempDir()
	require.NoError(t, os.Symlink("/bin/cat", filepath.Join(programs, "cat")))
	return []string{"PATH=" + programs}
}

func TestMakeFolder_LinksOnlyInstalledPrograms(t *testing.T) {
	env := installCat(t)
	require.Equal(t, env, makeTestFolder(t, env, "/bin/false", "not-installed").PutOnPath(env))

	own := makeTestFolder(t, env, "/bin/false", "cat", "not-installed")

	require.Equal(t, []string{string(own), readPath(env)[0]}, readPath(own.PutOnPath(env)))
	require.FileExists(t, filepath.Join(string(own), "cat"))
	require.NoFileExists(t, filepath.Join(string(own), "not-installed"))
}

func TestExecIfWrapper_SkipsAFolderWithoutTheClients(t *testing.T) {
	env := wrapSSH(t)
	inner := makeTestFolder(t, installCat(t), "/bin/false", "cat")
	script := exec.Command("/bin/sh", "-c", "ssh -F none -G -S /shared web1")
	script.Env = inner.PutOnPath(env)

	out, err := script.Output()

	require.NoError(t, err)
	require.Contains(t, string(out), "controlpath "+readPath(env)[0]+"/")
}

func TestExecIfWrapper_KeepsSIGTERMIgnored(t *testing.T) {
	exectest.SkipIfShort(t)
	const ssh = `ssh -F none -o 'ProxyCommand=sh -c "kill $PPID"' web1; echo "exit $?"`
	for trap, want := range map[string]string{`trap "" TERM; `: "exit 255", "": "exit 143"} {
		script := exec.Command("/bin/sh", "-c", trap+ssh)
		script.Env = append(wrapSSH(t), "SHELL=/bin/sh")

		out, err := script.Output()

		require.NoError(t, err)
		require.Contains(t, string(out), want, trap)
	}
}

func TestAddAnsibleVariable_WorksForEachUserOfAJobOfRoot(t *testing.T) {
	exectest.NeedRoot(t, "for a job that changes its user")
	home, err := os.MkdirTemp("/tmp", "home") // t.TempDir is too long for a socket
	require.NoError(t, err)
	defer os.RemoveAll(home)
	t.Setenv("HOME", home)
	made := filepath.Join(home, ".ansible", "forgeyard-ssh-1")
	require.NoError(t, os.MkdirAll(made, 0o700))

	require.Equal(t, []string{ansibleVariable + "=~/.ansible/forgeyard-ssh-1"}, folder.AddAnsibleVariable(nil))

	Folder("").Remove()
	require.DirExists(t, made)
	folder.Remove()
	require.NoDirExists(t, made)
}

func TestAddAnsibleVariable_ReplacesTheFolderOfAnOuterRun(t *testing.T) {
	outer := Folder("/tmp/forgeyard-ssh-2").AddAnsibleVariable(nil)

	require.Equal(t, folder.AddAnsibleVariable(nil), folder.AddAnsibleVariable(outer))
}

func TestQueryControlPath_WaitsForNoDaemonOfMatchExec(t *testing.T) {
	dir := t.TempDir()
	config, fifo := filepath.Join(dir, "config"), filepath.Join(dir, "fifo")
	require.NoError(t, syscall.Mkfifo(fifo, 0o600))
	require.NoError(t, os.WriteFile(config, []byte(`Match exec "cat `+fifo+` &"`+"\nControlPath /run/a\n"), 0o600))
	t.Setenv("SHELL", "/bin/sh")

	require.Equal(t, "/run/a", queryControlPath(findSSH(t), []string{"-F", config, "web1"}))

	require.NoError(t, os.WriteFile(fifo, nil, 0o600)) // ends the daemon
}

func FuzzFindEndOfOptions(f *testing.F) {
	for _, line := range []string{"-p 22 web1 -t uptime -p", "-vo ControlMaster=auto -- web1", "-l", "- -"} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		args := strings.Split(line, " ")
		end := findEndOfOptions(args)
		if end < len(args) { // else the last option may lack its value
			require.Equal(t, end+2, findEndOfOptions(slices.Insert(args, end, "-S", "path")), "an option there is an option")
		}
		require.LessOrEqual(t, end, len(args))
	})
}
