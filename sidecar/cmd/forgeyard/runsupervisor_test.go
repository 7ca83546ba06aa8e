package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/seccomptest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// installation is a directory with this program and the small supervisor, as `make build` leaves it.
type installation struct{ dir string }

func install(t *testing.T) installation {
	t.Helper()
	exectest.SkipIfShort(t)
	self, err := os.Executable()
	require.NoError(t, err)
	in := installation{}
	in.dir, err = filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	out, err := exec.Command("go", "build", "-buildvcs=false", "-o", in.dir+"/built", "../forgeyard-supervisor").CombinedOutput()
	require.NoError(t, err, "%s", out)
	in.shell(t, `cp "$0" forgeyard; chmod 755 built; touch -r forgeyard built; cp -p built forgeyard-supervisor`, self)
	return in
}

func (in installation) shell(t *testing.T, script string, args ...string) {
	t.Helper()
	exectest.SkipIfShort(t)
	cmd := exec.Command("sh", append([]string{"-ec", script}, args...)...)
	cmd.Dir = in.dir
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// by makes startRunBy start the installed program.
func (in installation) by() []string {
	return []string{"sh", "-c", `shift; exec "$0" "$@"`, in.dir + "/forgeyard"}
}

// supervisorOfRun returns the file name of the program that is the parent of a run's command.
func (in installation) supervisorOfRun(t *testing.T, socket string) string {
	t.Helper()
	p := startRunBy(t, in.by(), socket, nil, "sh", "-c", "readlink /proc/$PPID/exe")
	program := p.hear(p.lines)
	code, last := p.end()
	require.Zero(t, code, last)
	return filepath.Base(program)
}

func TestARunUsesOnlyAFittingAndTrustedSupervisor(t *testing.T) {
	t.Parallel()
	in, s := install(t), sidecartest.Start(t, slow())
	require.Equal(t, "forgeyard-supervisor", in.supervisorOfRun(t, s.Socket))
	changes := []string{
		`rm $0`, `chmod g+w $0`, `chmod o+w $0`, `chmod u+s $0`, `chmod a-x $0`, `ln -sf built $0`, `touch -t 202001010000 $0`,
		`echo 'exit 9' >$0; touch -r forgeyard $0`, `cp -p forgeyard $0`,
	}
	if os.Getuid() == 0 {
		changes = append(changes, `chown 65534 $0`)
	}
	for _, change := range changes {
		in.shell(t, `rm -f $0; cp -p built $0; `+change, "forgeyard-supervisor")
		require.Equal(t, "forgeyard", in.supervisorOfRun(t, s.Socket), change)
	}
}

func TestARunBehavesAlikeWithEitherSupervisor(t *testing.T) {
	t.Parallel()
	in, s := install(t), sidecartest.Start(t, neverBlocked())
	in.shell(t, `printf '#!/missing\n' >"$0"; chmod +x "$0"`, "broken\x1b")
	var complaints []string
	for _, by := range [][]string{nil, in.by()} {
		p := startRunBy(t, by, s.Socket, nil, "sh", "-c", `cat /proc/$PPID/comm; echo "$FORGEYARD_SOCKET"; exit 7`)
		require.Equal(t, []string{"forgeyard", s.Socket}, []string{p.hear(p.lines), p.hear(p.lines)})
		code, _ := p.end()
		require.Equal(t, 7, code)

		p = startRunBy(t, by, s.Socket, nil, in.dir+"/broken\x1b")
		complaints = append(complaints, p.hear(p.errs))
		code, _ = p.end()
		require.Equal(t, cli.ExitNotStarted, code)
	}
	require.Contains(t, complaints[0], "broken")
	require.Equal(t, complaints[0], complaints[1])
}

func TestFC104_TheSmallSupervisorLeavesNothingInACgroup(t *testing.T) {
	t.Parallel()
	w := needCgroup(t)
	w.by = install(t).by()
	killBothSupervisors(t, w)
}

func TestARunConfinesBesideTheSmallSupervisor(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	p := startRunBy(t, install(t).by(), sidecartest.Start(t, slow()).Socket, []string{"--confine"}, "readlink", "/proc/self/ns/net")
	ours, err := os.Readlink("/proc/self/ns/net")
	require.NoError(t, err)
	require.NotEqual(t, ours, p.hear(p.lines))
	code, last := p.end()
	require.Zero(t, code, last)
}

// The machine allows the namespace and denies its first use, as AppArmor can.
func TestConfineRefusesAlikeWithEitherSupervisor(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	in, s := install(t), sidecartest.Start(t, slow())
	s.Authority.Occupy(parse(t, prod))
	enableInterface := seccomptest.Call{Number: unix.SYS_IOCTL, Argument: 1, Mask: ^uint32(0), Value: unix.SIOCSIFFLAGS}
	require.NoError(t, seccomptest.Deny(enableInterface, unix.EPERM))
	var complaints []string
	for _, by := range [][]string{nil, in.by()} {
		p := startRunBy(t, by, s.Socket, []string{"--confine", "--wait", "1h"}, "true")
		code, line := p.end()
		require.Equal(t, cli.ExitRefused, code, line)
		require.Equal(t, "cannot-confine", p.status().Reason)
		complaints = append(complaints, p.stderr())
	}
	require.Contains(t, complaints[0], "no network namespace (enable loopback: operation not permitted)")
	require.Equal(t, complaints[0], complaints[1])
}
