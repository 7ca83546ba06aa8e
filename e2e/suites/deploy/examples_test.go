package deploy_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/user"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// The examples are what operators start from. Their times have to fit together: the
// authority refuses a sidecar whose budget does not fit its own.
func TestTheExampleConfigurationsWorkTogether(t *testing.T) {
	t.Parallel()
	bin := fixture.Programs(t)
	dir, err := os.MkdirTemp("/tmp", "fy-") // short: a socket lies in it
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	me, err := user.Current()
	require.NoError(t, err)
	out, err := runProgram(t, nil, "forgeyard-authority", "init", "--dir", dir+"/etc", "--data-dir", dir+"/lib", "--user", me.Username)
	require.NoError(t, err, out)
	token, err := os.ReadFile(dir + "/etc/admin.token")
	require.NoError(t, err)
	hash := sha256.Sum256([]byte(strings.TrimSpace(string(token))))
	nodes := freeAddress(t)
	operatorAPI := freeAddress(t)
	ops := freeAddress(t)
	write := func(name, text string) { require.NoError(t, os.WriteFile(dir+"/"+name, []byte(text), 0o600)) }

	write("authority.yaml", filledIn(t, "authority.yaml", map[string]string{
		"/var/lib/forgeyard-authority": dir + "/lib",
		"/etc/forgeyard":               dir + "/etc", "postgres://forgeyard@127.0.0.1:5432/forgeyard": pgtest.Database(t),
		"0.0.0.0:7400": nodes, "0.0.0.0:7401": operatorAPI, "127.0.0.1:7402": ops,
		"3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b8550": hex.EncodeToString(hash[:]),
	}))
	write("operator.yaml", fmt.Sprintf("{address: %q, ca: %s/etc/ca.pem, token_file: %s/etc/admin.token}\n", operatorAPI, dir, dir))
	out, err = runProgram(t, nil, "forgeyard-authority", "migrate", "-c", dir+"/authority.yaml")
	require.NoError(t, err, out)
	out, err = runProgram(t, nil, "forgeyard-authority", "check-config", "-c", dir+"/authority.yaml", "--scope", "acme/environment:prod")
	require.NoError(t, err, out)
	fixture.RequireTimedBlock(t, out)
	authority := startProgram(t, bin, dir, "forgeyard-authority", "serve", "-c", dir+"/authority.yaml")
	retryUntilSuccess(t, func() error { return checkReady(ops) }, authority.Tail)

	joinToken, err := runProgram(t, []string{"FORGEYARD_CONFIG=" + dir + "/operator.yaml"}, "forgeyard", "token", "create", "--tenant", "acme")
	require.NoError(t, err, joinToken)
	write("etc/join.token", joinToken)
	require.NoError(t, os.Mkdir(dir+"/run", 0o700))
	write("sidecar.yaml", filledIn(t, "sidecar.yaml", map[string]string{
		"/etc/forgeyard": dir + "/etc", "/var/lib/forgeyard-sidecar": dir + "/sidecar", "/run/forgeyard-sidecar": dir + "/run",
		"authority-1.internal:7400, authority-2.internal:7400": nodes, "authority-1.internal:7401": operatorAPI, "127.0.0.1:7410": "127.0.0.1:0",
	}))
	out, err = runProgram(t, nil, "forgeyard-sidecar", "check-config", "-c", dir+"/sidecar.yaml")
	require.NoError(t, err, out)
	sidecar := startProgram(t, bin, dir, "forgeyard-sidecar", "run", "-c", dir+"/sidecar.yaml")
	socket := []string{"FORGEYARD_SOCKET=" + dir + "/run/local.sock"}
	retryUntilSuccess(t, func() error {
		out, err := runProgram(t, socket, "forgeyard", "sidecar", "status")
		if err == nil && strings.Contains(out, "not connected") {
			err = fmt.Errorf("the sidecar does not connect: %s", out)
		}
		return err
	}, sidecar.Tail)
	out, err = runProgram(t, socket, "forgeyard", "run", "--scope", "acme/environment:prod", "--wait", "1m", "--", "echo", "deployed")
	require.NoError(t, err, "%s\n%s", out, sidecar.Tail())
	require.Contains(t, out, "deployed")
}

func startProgram(t *testing.T, bin, dir, program string, args ...string) *cluster.Process {
	t.Helper()
	p, err := cluster.Start(cluster.Command{Name: program, Path: bin + "/" + program, Args: args, Dir: dir})
	require.NoError(t, err)
	t.Cleanup(func() { p.Kill() })
	return p
}

// freeAddress finds an address that nobody listens on.
func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	return l.Addr().String()
}

func checkReady(ops string) error {
	resp, err := http.Get("http://" + ops + "/readyz")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("the authority is not ready: %s", resp.Status)
	}
	return nil
}
