package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/forgeyard/concurrency/authority"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// initialised runs init for this process's user and returns the folder with what it
// printed.
func initialised(t *testing.T, args ...string) (dir, printed string) {
	t.Helper()
	dir = t.TempDir()
	args = append([]string{"init", "--dir", dir + "/etc", "--data-dir", dir + "/lib", "--user", currentUser(t)}, args...)
	var first, second bytes.Buffer
	require.NoError(t, run(t.Context(), args, nil, &first))
	require.NoError(t, run(t.Context(), args, nil, &second))
	require.Contains(t, second.String(), "is set up in "+dir+"/etc already. Nothing was changed.")
	return dir + "/etc", first.String()
}

// What init makes serves without a change, and its administrator may do everything.
func TestInitMakesAnAuthorityThatServes(t *testing.T) {
	t.Parallel()
	for store, args := range map[string][]string{"sqlite": nil, "postgres": {"--store", pgtest.Database(t)}} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			dir, printed := initialised(t, args...)
			config := filepath.Join(dir, "authority.yaml")
			require.Contains(t, printed, "serve -c "+config)
			if store == "postgres" {
				require.Contains(t, printed, "migrate -c "+config)
				require.NoError(t, run(t.Context(), []string{"migrate", "-c", config}, nil, &bytes.Buffer{}))
			}
			at := readyFile{Nodes: freeAddress(t), OperatorAPI: freeAddress(t), Ops: freeAddress(t), CA: dir + "/ca.pem"}
			environ := []string{
				"FORGEYARD_AUTHORITY_LISTEN_NODES=" + at.Nodes, "FORGEYARD_AUTHORITY_LISTEN_PEOPLE=" + at.OperatorAPI,
				"FORGEYARD_AUTHORITY_LISTEN_OPS=" + at.Ops, "FORGEYARD_AUTHORITY_LOG_LEVEL=error",
			}
			out, err := check(t, environ, "-c", config)
			require.NoError(t, err)
			require.Equal(t, "OK\n", out)
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- run(ctx, []string{"serve", "-c", config}, environ, os.Stdout) }()
			readyz(t, at.Ops, http.StatusOK)
			admin := pb.NewConcurrencyServiceClient(operatorClient(t, at))
			_, err = admin.CreateJoinToken(t.Context(), &pb.CreateJoinTokenRequest{Tenants: []string{"shop"}},
				grpc.PerRPCCredentials(bearer(secret(t, dir+"/admin.token"))))
			require.NoError(t, err)
			cancel()
			require.NoError(t, <-done)
			marker := map[string]string{"sqlite": "outside.db", "postgres": "postgres.json"}[store]
			require.FileExists(t, filepath.Join(dir, "../lib/memory", marker), "a restored store has to be noticed")
			written, err := os.ReadFile(filepath.Join(dir, "authority.yaml"))
			require.NoError(t, err)
			require.NotContains(t, string(written), "failover:", "only an operator can know that")
		})
	}
}

// Without --dir, the sidecar's init writes to /etc/forgeyard and needs the group of the package.
func TestInitPassesItsDirectoryToTheSidecar(t *testing.T) {
	t.Parallel()
	dir, printed := initialised(t)
	require.Contains(t, printed, "| forgeyard-sidecar init --dir "+dir+" --provider all='connect://*'")
	require.Contains(t, printed, "--join-line")
	require.Contains(t, printed, "forgeyard run --scope acme/environment:prod --wait 30m -- ./deploy.sh\n")
	require.FileExists(t, dir+"/ca.pem")
}

// Containers run as users that have no name on the machine.
func TestInitAcceptsTheNumberOfAUser(t *testing.T) {
	t.Parallel()
	number := strconv.Itoa(os.Geteuid())
	if os.Geteuid() == 0 {
		number = "65532"
	}
	dir := t.TempDir()
	var printed bytes.Buffer
	require.NoError(t, run(t.Context(), []string{"init", "--dir", dir + "/etc", "--data-dir", dir + "/lib", "--user", number}, nil, &printed))
	require.Contains(t, printed.String(), "forgeyard-authority serve -c "+dir+"/etc/authority.yaml")
	info, err := os.Stat(dir + "/etc/ca-key.pem")
	require.NoError(t, err)
	require.Equal(t, number, strconv.FormatUint(uint64(info.Sys().(*syscall.Stat_t).Uid), 10))
}

func TestInitRefusesWhatItCannotMake(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for want, args := range map[string][]string{
		"--store: must be sqlite, or an address that starts with postgres://": {"--store", "mysql://db/x"},
		`--host: "db:7400": must be a name or an address, without a port`:     {"--host", "db:7400"},
		"--user: ":           {"--user", "nobody-has-this-name"},
		`--admin: " ": must`: {"--admin", " "},
	} {
		args = append([]string{"init", "--dir", dir + "/etc", "--data-dir", dir + "/lib"}, args...)
		require.ErrorContains(t, run(t.Context(), args, nil, &bytes.Buffer{}), want)
		require.NoDirExists(t, dir+"/etc")
	}
}

// A repeat changes nothing, so it says which flags had no effect.
func TestARepeatedInitNamesTheFlagsThatItIgnores(t *testing.T) {
	t.Parallel()
	dir := t.TempDir() + "/with space"
	repeat := func(args ...string) string {
		var out bytes.Buffer
		args = append([]string{"init", "--dir", dir, "--user", currentUser(t)}, args...)
		require.NoError(t, run(t.Context(), args, nil, &out))
		return out.String()
	}
	first := []string{"--data-dir", dir + "/lib", "--host", "a.example", "--admin", "op2"}
	require.Contains(t, repeat(first...), "forgeyard-authority serve -c '"+dir+"/authority.yaml'\n  export 'FORGEYARD_CONFIG="+dir+"/operator.yaml'\n")
	require.NotContains(t, repeat(first...), "ignored")
	out := repeat("--data-dir", dir+"/other", "--host", "b.example,192.0.2.7", "--admin", "op1", "--store", "postgres://u:hunter2@db/x")
	config := dir + "/authority.yaml"
	for _, want := range []string{
		"--host was ignored. To add names to the server certificate: forgeyard-authority ca renew-server -c '" + config + "' --host b.example,192.0.2.7\n",
		"--store was ignored: change store in " + config + " instead\n", "--data-dir was ignored: ", "--admin was ignored: ",
	} {
		require.Contains(t, out, want)
	}
	require.NotContains(t, out, "hunter2")
}

func TestInitKeepsAConfigurationThatDoesNotWork(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config := filepath.Join(dir, "authority.yaml")
	require.NoError(t, os.WriteFile(config, []byte("store: {kind: postgres}\n"), 0o600))
	err := run(t.Context(), []string{"init", "--dir", dir, "--user", currentUser(t)}, nil, &bytes.Buffer{})
	require.ErrorContains(t, err, "nothing is overwritten")
	require.ErrorContains(t, err, "store.url")
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, entries, 1)
}

func currentUser(t *testing.T) string {
	t.Helper()
	u, err := user.Current()
	require.NoError(t, err)
	return u.Username
}

func TestTheServersCertificateIsRenewedForTheSameHosts(t *testing.T) {
	t.Parallel()
	dir, _ := initialised(t, "--host", "authority.example.com, 192.0.2.7")
	config := dir + "/authority.yaml"
	former, err := os.ReadFile(dir + "/server.pem")
	require.NoError(t, err)
	out, err := ca(t, "renew-server", "-c", config)
	require.NoError(t, err)
	require.Contains(t, out, "valid for localhost, authority.example.com, 127.0.0.1, ::1, 192.0.2.7.")
	renewed, err := os.ReadFile(dir + "/server.pem")
	require.NoError(t, err)
	require.NotEqual(t, former, renewed)

	out, err = ca(t, "rotate", "-c", config)
	require.NoError(t, err)
	require.Regexp(t, "(?s)ca renew-server.*ca retire", out)
	_, err = ca(t, "retire", "-c", config)
	require.ErrorContains(t, err, "it issued tls.certificate; replace that certificate first with `forgeyard-authority ca renew-server`")
	_, err = ca(t, "renew-server", "-c", config)
	require.NoError(t, err, "no node depends on the former CA")
	_, err = ca(t, "retire", "-c", config)
	require.NoError(t, err)
}

func TestRenewServer_DropsANameOnlyWithForce(t *testing.T) {
	t.Parallel()
	dir, _ := initialised(t, "--host", "old.example.com,192.0.2.7")
	renew := func(flags ...string) (string, error) {
		return ca(t, append([]string{"renew-server", "-c", dir + "/authority.yaml"}, flags...)...)
	}
	storedHosts := func() string {
		hosts, err := authority.ServerHosts(authority.TLSConfig{Certificate: dir + "/server.pem", Key: dir + "/server-key.pem"})
		require.NoError(t, err)
		return hosts.String()
	}

	out, err := renew("--host", "new.example.com,OLD.example.com")
	require.NoError(t, err)
	require.NotContains(t, out, "no longer")
	require.Equal(t, "localhost, old.example.com, new.example.com, 127.0.0.1, ::1, 192.0.2.7", storedHosts())

	_, err = renew("--force")
	require.NoError(t, err)
	require.Contains(t, storedHosts(), "old.example.com", "without --host, nothing is dropped")

	out, err = renew("--host", "new.example.com", "--force")
	require.NoError(t, err)
	require.Contains(t, out, "It is no longer valid for old.example.com, 192.0.2.7.")
	require.Equal(t, "localhost, new.example.com, 127.0.0.1, ::1", storedHosts())

	require.NoError(t, os.WriteFile(dir+"/server.pem", []byte("damaged"), 0o600))
	_, err = renew("--host", "new.example.com")
	require.ErrorContains(t, err, "give every name with --host, and add --force")
	_, err = renew("--host", "new.example.com", "--force")
	require.NoError(t, err)
}

func TestInit_WritesReopenAfterForEnvironments(t *testing.T) {
	t.Parallel()
	dir, printed := initialised(t, "--reopen-after", "5m")
	require.Contains(t, printed, "Remote work that lasts longer can overlap with the next job.")
	cfg := authority.DefaultConfig()
	require.NoError(t, conffile.Load(&cfg, conffile.Sources{Path: filepath.Join(dir, "authority.yaml")}))
	for name, want := range map[string]time.Duration{"acme/environment:prod": 5 * time.Minute, "acme/migration:db": 0} {
		s, err := scope.Parse(name)
		require.NoError(t, err)
		require.Equal(t, want, cfg.Policy.Find(s).Policy.ReopenAfter, name)
		require.Equal(t, want > 0, cfg.Policy.Find(s).Policy.TimesInterruptions(), name)
	}

	again := []string{"init", "--dir", dir, "--user", currentUser(t), "--reopen-after"}
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), append(again, "1m"), nil, &out))
	require.Contains(t, out.String(), "--reopen-after was ignored")
	require.ErrorContains(t, run(t.Context(), append(again, "-1m"), nil, &out), "--reopen-after: -1m0s: must be 0s to 24h")
}

func TestInit_WarnsOfTheRecordsOfAFormerAuthority(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	initialise := func(dir string) string {
		var out strings.Builder
		require.NoError(t, run(t.Context(), []string{"init", "--dir", dir, "--data-dir", data, "--user", strconv.Itoa(os.Geteuid())}, nil, &out))
		return out.String()
	}
	first := t.TempDir()
	require.NotContains(t, initialise(first), "Warning")
	require.NoError(t, run(t.Context(), []string{"migrate", "-c", first + "/authority.yaml"}, nil, io.Discard))
	require.NotContains(t, initialise(first), "Warning", "they are its own")
	require.Contains(t, initialise(t.TempDir()), "Warning: "+data+" has the records of a former authority")
}

func TestInit_WithoutReopenAfterSaysThatACancelNeedsAPerson(t *testing.T) {
	t.Parallel()
	dir, printed := initialised(t)
	require.Contains(t, printed, "a cancelled job blocks its environment until a person has checked and reopened it")
	cfg := authority.DefaultConfig()
	require.NoError(t, conffile.Load(&cfg, conffile.Sources{Path: filepath.Join(dir, "authority.yaml")}))
	require.Empty(t, cfg.Policy.Rules)
}
