package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/seccomptest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// enterTestMachine moves the test and what it starts to namespaces without a way out. They have these
// addresses, and the first is their name server.
func enterTestMachine(t *testing.T, addresses ...string) {
	exectest.SkipIfShort(t)
	runtime.LockOSThread() // for good: the thread ends with the test
	require.NoError(t, unix.Unshare(unix.CLONE_NEWNET|unix.CLONE_NEWNS))
	require.NoError(t, unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	for name, text := range map[string]string{"resolv.conf": "nameserver " + addresses[0] + "\nsearch ci.example\n", "nsswitch.conf": "hosts: files dns\n"} {
		file := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
		require.NoError(t, unix.Mount(file, "/etc/"+name, "", unix.MS_BIND, ""))
	}
	out, err := exec.Command("sh", append([]string{"-ec", `ip link set lo up; for a; do ip address add $a dev lo; done`, "sh"}, addresses...)...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

func TestConfineBlocksAndExplainsEverythingElse(t *testing.T) {
	eachRunner(t, func(t *testing.T, r runner) {
		enterTestMachine(t, "192.0.2.1", "2001:db8::1")
		s := sidecartest.Start(t, slow())
		for _, address := range []string{"192.0.2.1:80", "[2001:db8::1]:80", "127.0.0.1:80", "[::1]:81"} {
			startWeb(t, "tcp", address)
		}
		const calls = `for host in 192.0.2.1 192.0.2.1 [2001:db8::1] 127.0.0.1 [::1]:81 db.example; do curl -gs --noproxy '*' $host || echo $?; done; echo >/dev/udp/192.0.2.1/8125`
		require.Equal(t, "/\n/\n/\n/\n/\n6", r.startScript(s, calls, "").output(), "outside the job")

		p := r.startConfined(s, calls+`
			perl -MIO::Socket -e '$l = IO::Socket::INET->new(Listen => 1, LocalAddr => "127.0.0.1:8080"); IO::Socket::INET->new("127.0.0.1:8080") or die; print "own\n"'`)
		require.Equal(t, "7\n7\n7\n7\n7\n6\nown", p.output())
		var said []string
		for line := range strings.Lines(r.readConfinedLog(p)) {
			what, _, _ := strings.Cut(strings.TrimPrefix(line, "forgeyard: "), ": with --confine only the sidecar is reachable")
			said = append(said, strings.TrimSuffix(what, ". If that is a service of this machine"))
		}
		require.Equal(t, []string{
			"blocked a connection to 192.0.2.1:80", "blocked a connection to [2001:db8::1]:80",
			"nothing in the job has accepted a connection to localhost:80", "nothing in the job has accepted a connection to localhost:81",
			"blocked a UDP packet to 192.0.2.1:8125: --confine passes no UDP. Use TCP\n",
		}, said)
	})
}

// forbidNamespaces gives the test and what it starts a seccomp filter like that of a container.
func forbidNamespaces(t *testing.T) {
	for _, flag := range []uint32{unix.CLONE_NEWNET, unix.CLONE_NEWUSER} {
		require.NoError(t, seccomptest.Deny(seccomptest.Call{Number: unix.SYS_CLONE, Mask: flag, Value: flag}, unix.EPERM))
	}
}

func TestConfineRefusesBeforeItWaits(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	// Each user namespace has limits of its own.
	limit := func(name, then string) []string {
		return []string{"unshare", "--map-root-user", "sh", "-c", "echo 0 >/proc/sys/user/" + name + ` && exec ` + then + ` "$@"`, "sh"}
	}
	for cause, by := range map[string][]string{
		"user.max_user_namespaces is 0": limit("max_user_namespaces", "setpriv --bounding-set=-sys_admin"),
		"user.max_net_namespaces is 0":  limit("max_net_namespaces", ""),
		"seccomp":                       nil,
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			s.Authority.Occupy(parse(t, prod))
			if by == nil {
				forbidNamespaces(t)
			}
			p := startRunBy(t, by, s.Socket, []string{"--confine", "--wait", "1h"}, "true")
			code, line := p.end()
			require.Equal(t, cli.ExitRefused, code, line)
			require.Regexp(t, `^forgeyard: --confine: no network namespace \(.+\): .*`+cause, line)
			require.Equal(t, "cannot-confine", p.status().Reason)
		})
	}
}

func TestAPolicyRefusesWhatIsNotConfined(t *testing.T) {
	t.Parallel()
	opts := slow()
	opts.Confine = policy.ConfineRequired
	s := sidecartest.Start(t, opts)
	self, err := os.Executable()
	require.NoError(t, err)
	const refusal = "is only for confined jobs (policy.rules[1]). Start the job with `forgeyard run --confine`"
	for _, p := range []*program{
		startRun(t, s.Socket, []string{"--wait", "1h"}, "true"),
		startProgram(t, []string{self, "acquire", "--socket", s.Socket, "--scope", prod, "--for", "1h"}),
	} {
		code, line := p.end()
		require.Equal(t, cli.ExitRefused, code, line)
		require.Contains(t, line, refusal)
	}

	c, err := client.Dial(s.Socket)
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Acquire(t.Context(), parse(t, prod))
	require.ErrorContains(t, err, refusal)
	h, err := c.Acquire(t.Context(), parse(t, prod), client.Confined())
	require.NoError(t, err)
	_, err = c.Acquire(t.Context(), parse(t, prod), client.Parent(h.Key()))
	require.ErrorContains(t, err, "was granted to a confined job")
	inner, err := c.Acquire(t.Context(), parse(t, prod), client.Parent(h.Key()), client.Confined())
	require.NoError(t, err)
	require.Equal(t, h.Lease(), inner.Lease())
}

func TestConfine_NamesItsNamespacesOnlyIfVerboseOrAfterAFailure(t *testing.T) {
	const (
		run    = `$run ` + prod + ` --confine `
		nested = `$run acme/migration:shop --confine `
	)
	eachRunner(t, func(t *testing.T, r runner) {
		for name, tc := range map[string]struct {
			script string
			lines  int
		}{
			"a success":                  {"CI=true " + run + "true", 0},
			"a failure":                  {"CI=true " + run + "false", 1},
			"a killed command":           {"CI=true " + run + `sh -c 'kill -KILL $$'`, 1},
			"a failure in a nested run":  {"CI=true " + run + nested + "false", 1},
			"a failure without a reader": {"CI= " + run + "false", 0},
			"a verbose success":          {"CI= " + run + "-v true", 1},
			"a verbose failure":          {"CI=true " + run + "-v false", 1},
		} {
			t.Run(name, func(t *testing.T) {
				p := r.startScript(sidecartest.Start(t, slow()), tc.script, "")
				p.end()
				require.Equal(t, tc.lines, strings.Count(p.stderr(), "scripts.md#what-differs-under---confine\n"), p.stderr())
			})
		}
	})
}

func TestConfineRefusesIfASocketStaysUncovered(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	socket := startWeb(t, "unix", filepath.Join(t.TempDir(), "s"))
	opts := slow()
	opts.Providers = []sidecar.ProviderConfig{{Name: "daemon", URL: "unix://" + socket}}
	s := sidecartest.Start(t, opts)
	withoutMounts := []string{"unshare", "--map-root-user", "sh", "-c", `echo 0 >/proc/sys/user/max_mnt_namespaces && exec "$@"`, "sh"}
	p := startRunBy(t, withoutMounts, s.Socket, []string{"--confine"}, "true")
	code, line := p.end()
	require.Equal(t, cli.ExitRefused, code, line)
	require.Regexp(t, `the command was not started: connections to `+regexp.QuoteMeta(socket)+` .* user.max_mnt_namespaces is 0`, line)
	require.Equal(t, "cannot-confine", p.status().Reason)

	code, line = startRun(t, s.Socket, nil, "true").end()
	require.Zero(t, code, "the scope is free: %s", line)
}
