package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sudolist"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// newOrdinaryRunner has no forgeyard-enter.
func newOrdinaryRunner(t *testing.T) runner {
	exectest.NeedNamespaces(t)
	self, err := os.Executable()
	require.NoError(t, err)
	return runner{t: t, by: []string{"setpriv", "--reuid=4711", "--regid=4711", "--clear-groups"}, self: exectest.CopyForAll(t, self, 0o755)}
}

func TestFence_NamesAFaultOfTheSudoList(t *testing.T) {
	t.Parallel()
	r := newOrdinaryRunner(t).withEnter()
	s := sidecartest.Start(t, slow())
	exectest.CoverEtc(t)
	require.NoError(t, os.Mkdir(filepath.Dir(sudolist.Path), 0o755))
	readLog := func() string {
		p := r.startScript(s, `$run `+prod+` true`, "")
		p.output()
		return p.stderr()
	}

	require.NoError(t, os.WriteFile(sudolist.Path, []byte("7\nci\n"), 0o644))
	require.Contains(t, readLog(), `allow-sudo:2: "ci" is not a user id`)

	require.NoError(t, os.WriteFile(sudolist.Path, []byte("4711\nci\n"), 0o644))
	require.NotContains(t, readLog(), "allow-sudo", "a listed user loses nothing")

	require.NoError(t, os.Truncate(sudolist.Path, 3<<30))
	require.Contains(t, readLog(), "allow-sudo: must have at most 1 MiB")
}

// eachWayIn runs a test for each way in which a job gets into its network. $fence has the flag of the run.
func eachWayIn(t *testing.T, test func(*testing.T, runner)) {
	t.Parallel()
	user := newOrdinaryRunner(t)
	for name, r := range map[string]runner{
		"root":                      {by: []string{"env"}, self: user.self},
		"root, confined":            {by: []string{"env", "fence=--confine"}, self: user.self},
		"root in a container":       {by: []string{"setpriv", "--bounding-set=-sys_admin,-sys_ptrace"}, self: user.self},
		"root that may not debug":   {by: []string{"setpriv", "--bounding-set=-sys_ptrace"}, self: user.self},
		"user with forgeyard-enter": user.withEnter(),
		"user without it":           {by: append(user.by, "env", "fence=--confine"), self: user.self},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r.t = t
			test(t, r)
		})
	}
}

// startWithStandInForSS runs a job whose ss prints "outside" or "inside".
func (r runner) startWithStandInForSS(job string) *program {
	tools := r.t.TempDir()
	exectest.Open(r.t, tools, 0o777)
	const ss = "#!/bin/sh\n[ $(readlink /proc/self/ns/net) = $machine ] && echo outside || echo inside\n"
	exectest.Write(r.t, filepath.Join(tools, "ss"), []byte(ss))
	require.NoError(r.t, os.Chmod(filepath.Join(tools, "ss"), 0o755))
	script := `cd ` + tools + `; machine=$(readlink /proc/self/ns/net) PATH=$PWD:$PATH $run ` + prod + ` $fence bash -c "$1"`
	return r.startScript(sidecartest.Start(r.t, slow()), script, job)
}

func TestFence_GivesNoToolARightThatItsCallerLacks(t *testing.T) {
	eachWayIn(t, func(t *testing.T, r runner) {
		const asNobody = "setpriv --reuid=65534 --regid=65534 --clear-groups"
		places := map[string]string{
			"env":                             "outside",
			"$run acme/migration:a":           "outside",
			"$run acme/migration:b --confine": "outside",
			"unshare --map-root-user --mount": "inside",
		}
		if isRoot := !slices.Contains(r.by, "--reuid=4711"); isRoot {
			places[asNobody] = "outside"
			places[asNobody+" --bounding-set=-net_raw"] = "inside"
			places["setpriv --bounding-set=-all"] = "inside"
			places["setpriv --securebits=+noroot"] = "inside"
			places["setpriv --no-new-privs"] = "inside"
			places["setpriv --no-new-privs $run acme/migration:c --confine"] = "inside"
			places["unshare --mount"] = "inside"
			places["unshare --pid --fork"] = "inside"
		}
		var job, want []string
		for words, place := range places {
			job = append(job, fmt.Sprintf(`echo '%s:' $(%[1]s ss)`, words))
			want = append(want, words+": "+place)
		}

		p := r.startWithStandInForSS(strings.Join(job, "\n"))

		require.Equal(t, strings.Join(want, "\n"), p.output(), p.stderr())
		require.Equal(t, 1, strings.Count(p.stderr(), "see only the job's network in a step, because it has given up rights"), p.stderr())
	})
}

func TestFence_ServesTheFirstToolAfterTheCommandHasEnded(t *testing.T) {
	eachWayIn(t, func(t *testing.T, r runner) {
		p := r.startWithStandInForSS(`mkfifo ready never; (trap 'ss; exit' TERM; echo >ready; read <>never) & read <ready`)

		require.Equal(t, "outside", p.hear(p.lines))
	})
}

// askForSocket prints the response of the run to a request for a socket that comes without a sample.
const askForSocket = `perl -MSocket -e 'socket(S, AF_UNIX, SOCK_SEQPACKET, 0); connect(S, pack_sockaddr_un("\0forgeyard-fence")) or die;
	send(S, "socket 127.0.0.1", 0); recv(S, $_, 200, 0); print "$_\n"'`

func TestFence_LendsASandboxNoSocketWithoutASample(t *testing.T) {
	t.Parallel()
	r := newOrdinaryRunner(t)
	r.by = []string{"env"}

	p := r.startScript(sidecartest.Start(t, slow()), `$run `+prod+` bash -c "$1"`, askForSocket+"\nsetpriv --no-new-privs "+askForSocket)

	require.Equal(t, "ok\nit has given up rights that the job had at its start", p.output())
}

func TestRun_GivesAJobNoPathThatAnotherUserCanCreateLater(t *testing.T) {
	eachWayIn(t, func(t *testing.T, r runner) {
		const script = `$run ` + prod + ` $fence bash -c 'echo ${PATH%%:*}; echo $ANSIBLE_SSH_CONTROL_PATH_DIR'
			$run ` + prod + ` --lock-only printenv ANSIBLE_SSH_CONTROL_PATH_DIR
			$self once --operation acme/release.publish --subject shop --key 1 printenv FORGEYARD_RESULT`
		paths := strings.Fields(r.startScript(sidecartest.Start(t, slow()), "unset HOME; "+script, "").output())

		require.Len(t, paths, 4)
		for _, path := range paths {
			require.Contains(t, path, "forgeyard-")
			require.NoDirExists(t, path)
			out, err := exec.Command("setpriv", "--reuid=4713", "--regid=4713", "--clear-groups", "mkdir", "-p", path).CombinedOutput()
			require.Error(t, err, path)
			require.Contains(t, string(out), "mkdir")
		}
	})
}

func TestRun_RemovesTheFolderOfAKilledRun(t *testing.T) {
	t.Parallel()
	r := newOrdinaryRunner(t).withEnter()
	r.by = []string{"setpriv", "--reuid=4714", "--regid=4714", "--clear-groups"} // no other test has folders of this user
	s := sidecartest.Start(t, slow())
	killed := r.startScript(s, `exec $run `+prod+` bash -c "$1"`, `echo ${PATH%%:*}; exec sleep 1000`)
	folder := killed.hear(killed.lines)
	r.startScript(s, `$run acme/migration:a true`, "").output()
	require.DirExists(t, folder)

	require.NoError(t, killed.cmd.Process.Kill())
	killed.end()
	r.startScript(s, `$run acme/migration:a true`, "").output()

	require.NoDirExists(t, folder)
}
