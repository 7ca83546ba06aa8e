package main

import (
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/via"
	"github.com/forgeyard/concurrency/sidecar/internal/process/entrance"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// buildEnter returns the content of forgeyard-enter.
var buildEnter = sync.OnceValues(func() ([]byte, error) {
	dir, err := os.MkdirTemp("", "enter")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, entrance.Name)
	if out, err := exec.Command("go", "build", "-buildvcs=false", "-o", file, "../"+entrance.Name).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	return os.ReadFile(file)
})

// installEnter puts forgeyard-enter beside a program, as the package does.
func installEnter(t *testing.T, program string) {
	t.Helper()
	content, err := buildEnter()
	require.NoError(t, err)
	file := filepath.Join(filepath.Dir(program), entrance.Name)
	exectest.Write(t, file, content)
	require.NoError(t, os.Chmod(file, 0o755))
	// This is setcap, which a machine may lack. The layout is vfs_cap_data of linux/capability.h.
	const revision2 = 0x02000000
	const permitted = 1<<unix.CAP_SYS_ADMIN | 1<<unix.CAP_SYS_CHROOT | 1<<unix.CAP_SETPCAP
	capabilities, err := binary.Append(nil, binary.LittleEndian, [5]uint32{revision2, permitted})
	require.NoError(t, err)
	require.NoError(t, unix.Setxattr(file, "security.capability", capabilities, 0))
}

func TestFence_StartsNoCommandIfItsKeeperIsLostBeforeTheGrant(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	s := sidecartest.Start(t, slow())
	first := hold(t, s)
	mark := filepath.Join(t.TempDir(), "ran")
	p := startRun(t, s.Socket, []string{"--wait", "1h"}, "touch", mark)
	require.Contains(t, p.hear(p.errs), "waiting")
	children := childrenOf(t, p.cmd.Process.Pid)
	keeper := slices.IndexFunc(children, isKeeper)
	require.NotEqual(t, -1, keeper)

	require.NoError(t, unix.Kill(children[keeper], unix.SIGKILL))
	awaitGone(t, children[keeper])
	_, err := first.Release(t.Context())
	require.NoError(t, err)

	code, line := p.end()
	require.Equal(t, cli.ExitNotStarted, code, line)
	require.Contains(t, line, "the process that sets up the network namespace has ended")
	require.NoFileExists(t, mark)
	released(t, s) // of the first hold
	require.Zero(t, released(t, s).Unknown)
}

func TestFence_FailsARunThatIgnoresARefusedSudo(t *testing.T) {
	t.Parallel()
	r := newOrdinaryRunner(t).withEnter()
	dir := t.TempDir()
	exectest.Open(t, dir, 0o777)
	// This sudo allows everything, unless setuid programs are stopped.
	exectest.Write(t, filepath.Join(dir, "sudo"), []byte("#!/bin/sh\ngrep -q '^NoNewPrivs:.0' /proc/self/status\n"))
	require.NoError(t, os.Chmod(filepath.Join(dir, "sudo"), 0o755))
	status := filepath.Join(dir, "status.json")

	p := r.startScript(sidecartest.Start(t, slow()), `PATH=`+dir+`:$PATH $run `+prod+` --status-file `+status+` sh -c "$1"`, `sudo -n true || true`)
	p.file = status

	code, line := p.end()
	require.Equal(t, via.ExitUnfinishedWork, code, p.stderr())
	require.Contains(t, line, "--allow-sudo")
	require.Equal(t, "sudo-refused", p.status().Reason)
}

func TestFence_ShowsAServerTheAddressOfAClientOnAnotherMachine(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	enterTestMachine(t, "192.0.2.1")
	other := startProgram(t, []string{"unshare", "--net", "sh", "-c", "echo $$; exec sleep 1000"})
	pid := other.hear(other.lines)
	startProgram(t, []string{"sh", "-ec", `ip link add near type veth peer name far netns $0
		ip address add 198.51.100.1/24 dev near; ip link set near up; ip route add default via 198.51.100.2
		nsenter -n -t $0 sh -ec 'ip address add 198.51.100.2/24 dev far; ip link set far up'`, pid}).output()
	// The run has opened the port on the machine when the next connection of the job has ended.
	const server = `$| = 1; $l = IO::Socket::INET->new(Listen => 1, LocalPort => 8080) or die;
		IO::Socket::INET->new("192.0.2.1:1"); print "listening\n"; print $l->accept->peerhost, "\n"`
	p := startRun(t, sidecartest.Start(t, slow()).Socket, nil, "perl", "-MIO::Socket", "-e", server)
	require.Equal(t, "listening", p.hear(p.lines))

	startProgram(t, []string{"nsenter", "-n", "-t", pid, "bash", "-c", "cat </dev/tcp/198.51.100.1/8080"})

	require.Equal(t, "198.51.100.2", p.hear(p.lines))
}
