package scenario_test

import (
	"bufio"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// The run knows only these names from its hosts file. The sidecar has the others there too, in place of DNS.
const (
	namesInHostsFile = "192.0.2.11 first.shop.test second.shop.test\n"
	namesInDNS       = "192.0.2.10 plans.shop.test db.ci.example example.com limited.shop.test eu.mirror.test\n"
)

// isolatedMachine is a network and a mount namespace without a way out, with one user.
type isolatedMachine struct {
	t    *testing.T
	home string
	uid  uint32
}

// enterIsolatedMachine moves the test and what it starts there.
func enterIsolatedMachine(t *testing.T, uid uint32) isolatedMachine {
	bin := fixture.Programs(t)
	m := isolatedMachine{t: t, home: t.TempDir(), uid: uid}
	exectest.Open(t, m.home, 0o755)
	require.NoError(t, os.Chown(m.home, int(uid), int(uid)))
	runtime.LockOSThread() // for good: the thread ends with the test
	require.NoError(t, unix.Unshare(unix.CLONE_NEWNET|unix.CLONE_NEWNS))
	require.NoError(t, unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	require.NoError(t, unix.Mount(m.home, "/mnt", "", unix.MS_BIND, "")) // a short path, for sockets
	const setUp = `cp testdata/realnames/* /mnt; mount --bind "$0" /srv; ip link set lo up
		for a in 192.0.2.10 192.0.2.11 192.0.2.12 192.0.2.53 2001:db8::10; do ip address add $a dev lo; done`
	out, err := exec.Command("sh", "-ec", setUp, bin).CombinedOutput()
	require.NoError(t, err, "%s", out)
	m.replaceInEtc("resolv.conf", "nameserver 192.0.2.53\nsearch ci.example\n")
	m.replaceInEtc("nsswitch.conf", "hosts: files dns\n")
	return m
}

func (m isolatedMachine) replaceInEtc(name, text string) {
	file := filepath.Join(m.t.TempDir(), name)
	require.NoError(m.t, os.WriteFile(file, []byte(text), 0o644))
	require.NoError(m.t, unix.Mount(file, "/etc/"+name, "", unix.MS_BIND, ""))
}

func (m isolatedMachine) newCommand(line string) *exec.Cmd {
	cmd := exec.CommandContext(m.t.Context(), "sh", "-c", "exec "+line)
	cmd.Dir = "/mnt"
	cmd.Env = []string{
		"HOME=/mnt", "PATH=/srv:/usr/bin:/bin",
		"FORGEYARD_CONFIG=/mnt/a/operator.yaml", "FORGEYARD_SOCKET=/mnt/s", "FORGEYARD_SIDECAR_LOCAL_SOCKET=/mnt/s",
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: m.uid, Gid: m.uid}}
	return cmd
}

// startDaemon returns when the daemon has printed something, as the dev commands do once they serve.
func (m isolatedMachine) startDaemon(line string) {
	cmd := m.newCommand(line)
	cmd.Stderr = m.t.Output()
	out, err := cmd.StdoutPipe()
	require.NoError(m.t, err)
	require.NoError(m.t, cmd.Start())
	m.t.Cleanup(func() { _ = cmd.Wait() }) // the context of the test has killed it
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(m.t, err, line)
}

func (m isolatedMachine) run(line string) (stdout, stderr string) {
	var said strings.Builder
	cmd := m.newCommand(line)
	cmd.Stderr = &said
	out, err := cmd.Output()
	require.NoError(m.t, err, "%s\n%s%s", line, out, &said)
	return string(out), said.String()
}

// startServices listens on all addresses: for HTTP, for TLS, and as a server that speaks first.
func (m isolatedMachine) startServices() {
	listen := func(port string) net.Listener {
		l, err := net.Listen("tcp", ":"+port)
		require.NoError(m.t, err)
		m.t.Cleanup(func() { l.Close() })
		return l
	}
	describe := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, r.Method, r.Host, "token:", r.Header.Get("Fencing-Token") != "")
	})
	plain := &httptest.Server{Listener: listen("8080"), Config: &http.Server{Handler: describe}}
	secure := &httptest.Server{Listener: listen("8443"), Config: &http.Server{Handler: describe}}
	plain.Start()
	secure.StartTLS()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	require.NoError(m.t, os.WriteFile(filepath.Join(m.home, "ca.pem"), ca, 0o644))
	database := listen("5432")
	go func() {
		for c, err := database.Accept(); err == nil; c, err = database.Accept() {
			fmt.Fprintln(c, "hello from", c.LocalAddr())
			c.Close()
		}
	}()
}

// listSucceededProviders returns the provider of each effect that has succeeded.
func (m isolatedMachine) listSucceededProviders() (providers []string) {
	out, _ := m.run("forgeyard effects --state succeeded -o json")
	var list struct{ Effects []struct{ Provider string } }
	require.NoError(m.t, json.Unmarshal([]byte(out), &list))
	for _, e := range list.Effects {
		providers = append(providers, e.Provider)
	}
	return providers
}

func TestConfineReachesProvidersUnderTheirRealNames(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	for name, uid := range map[string]uint32{"root": 0, "user": 4711} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := enterIsolatedMachine(t, uid)
			m.replaceInEtc("hosts", namesInHostsFile+namesInDNS)
			m.startServices()
			m.startDaemon("forgeyard-authority dev --data-dir /mnt/a")
			m.startDaemon("forgeyard-sidecar dev --authority /mnt/a -c sidecar.yaml")
			require.NoError(t, unix.Unshare(unix.CLONE_NEWNS))
			require.NoError(t, unix.Unmount("/etc/hosts", 0))
			m.replaceInEtc("hosts", namesInHostsFile)

			out, log := m.run("forgeyard run --confine --scope acme/environment:prod --scope acme/migration:shop --wait 1m -- bash -e deploy.sh")
			require.Equal(t, []string{
				"PUT plans.shop.test:8080 token: true", "PUT second.shop.test:8080 token: true", "PUT first.shop.test:8080 token: true",
				"hello from 192.0.2.10:5432", "hello from [2001:db8::10]:5432",
				"GET example.com:8443 token: false", "GET eu.mirror.test:8080 token: false", "own server",
				"refused", "refused", "refused", "refused",
			}, strings.Split(strings.TrimSpace(out), "\n"), log)
			forBothScopes := slices.Repeat([]string{"plans", "first", "second", "ipv6", "tls"}, 2)
			require.ElementsMatch(t, append(forBothScopes, "db"), m.listSucceededProviders())

			reasons := []string{
				`would skip the limit to the path "/v1". Set ` + "`intercept: true`",
				`url: "connect://192.0.2.12:8080"`, "blocked a connection to plans.shop.test:81",
			}
			for _, reason := range reasons {
				require.Contains(t, log, reason)
			}
			require.Equal(t, len(reasons), strings.Count(log, "\n"), log)

			_, log = m.run("forgeyard run -v --confine --scope acme/custom:any -- sh -c 'curl -s 192.0.2.10:5432; curl -sS example.com:8080 192.0.2.12:8080 plans.shop.test:8080'")
			require.Contains(t, log, "reached example.com:8080: provider all, each connection is fenced\n")
			require.Contains(t, log, "reached 192.0.2.12:8080: provider all, each connection is fenced\n")
			require.Contains(t, log, "reached plans.shop.test:8080: provider plans, each request is fenced\n")
			require.Contains(t, log, `provider "db" is not for acme/custom:any`)
			effects, _ := m.run("forgeyard effects --state succeeded")
			require.Contains(t, effects, "connect example.com:8080", "an operator learns which host it was")
		})
	}
}
