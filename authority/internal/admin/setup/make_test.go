package setup_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
)

func options(t *testing.T) setup.Options {
	t.Helper()
	hosts, err := setup.ParseHosts([]string{"authority.example.com", "192.0.2.7"})
	require.NoError(t, err)
	dir := t.TempDir()
	return setup.Options{Dir: dir + "/etc", DataDir: dir + "/lib/forgeyard", Hosts: hosts, Admin: "admin", Now: time.Now()}
}

// readTree maps each file below dir to what it holds.
func readTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		out[d.Name()] = string(text)
		return err
	}))
	return out
}

func TestSecretsAreForTheirOwnerOnly(t *testing.T) {
	t.Parallel()
	o := options(t)
	if os.Geteuid() == 0 {
		o.Owner = &setup.Owner{UID: 65532, GID: 65533}
	}
	require.NoError(t, setup.Make(o))
	want := map[string]fs.FileMode{
		"ca.pem": 0o644, "server.pem": 0o644, "operator.yaml": 0o600, "admin.token": 0o600,
		"ca-key.pem": 0o600, "server-key.pem": 0o600, "receipt.key": 0o600, "signing.pem": 0o600, "authority.yaml": 0o600,
	}
	entries, err := os.ReadDir(o.Dir)
	require.NoError(t, err)
	require.Len(t, entries, len(want), "nothing else is left: %v", entries)
	for name, mode := range want {
		info, err := os.Stat(o.In(name))
		require.NoError(t, err)
		require.Equal(t, mode, info.Mode().Perm(), name)
		if service := mode == 0o600 && name != "admin.token" && name != "operator.yaml"; service && o.Owner != nil {
			require.EqualValues(t, 65532, info.Sys().(*syscall.Stat_t).Uid, name)
		}
	}
}

func TestNothingIsOverwritten(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"server.pem", "authority.yaml", "admin.token"} {
		o := options(t)
		require.NoError(t, os.Mkdir(o.Dir, 0o755))
		require.NoError(t, os.WriteFile(o.In(name), []byte("mine"), 0o600))
		err := setup.Make(o)
		var exists *setup.ExistsError
		require.ErrorAs(t, err, &exists)
		require.Equal(t, []string{name}, exists.Files)
		require.Equal(t, map[string]string{name: "mine"}, readTree(t, filepath.Dir(o.Dir)), "and nothing is added")
	}
}

func TestAFailedCallLeavesNothing(t *testing.T) {
	t.Parallel()
	o := options(t)
	parent := filepath.Dir(o.Dir)
	require.NoError(t, os.WriteFile(parent+"/lib", []byte("no folder"), 0o600))
	require.Error(t, setup.Make(o))
	require.NoDirExists(t, o.Dir)
	require.Equal(t, map[string]string{"lib": "no folder"}, readTree(t, parent))
}

// A call that is killed leaves either a folder that is not finished, or a finished one
// of which some files are in place.
func TestAKilledCallIsFinishedByTheNext(t *testing.T) {
	t.Parallel()
	o := options(t)
	require.NoError(t, os.MkdirAll(o.In(".init-unfinished"), 0o700))
	require.NoError(t, os.WriteFile(o.In(".init-unfinished/ca.pem"), []byte("half"), 0o600))
	require.NoError(t, setup.Make(o))
	made := readTree(t, o.Dir)
	require.Len(t, made, 9)

	require.NoError(t, os.Mkdir(o.In(".init-complete"), 0o700))
	for name := range made {
		require.NoError(t, os.Link(o.In(name), o.In(".init-complete/"+name)))
	}
	for _, name := range []string{"receipt.key", "admin.token", "authority.yaml"} {
		require.NoError(t, os.Remove(o.In(name)))
	}
	var exists *setup.ExistsError
	require.ErrorAs(t, setup.Make(o), &exists, "the former call's files count, not new ones")
	require.Len(t, exists.Files, 9)
	require.Equal(t, made, readTree(t, o.Dir))
	require.NoDirExists(t, o.In(".init-complete"))
}

func TestOneOfManyCallsMakesTheFiles(t *testing.T) {
	t.Parallel()
	o := options(t)
	require.NoError(t, os.Mkdir(o.Dir, 0o755))
	errs := make([]error, 8)
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() { errs[i] = setup.Make(o) })
	}
	all.Wait()
	made := 0
	for _, err := range errs {
		var exists *setup.ExistsError
		switch {
		case err == nil:
			made++
		case !errors.As(err, &exists):
			require.ErrorContains(t, err, "in use by another call of init")
		}
	}
	require.Equal(t, 1, made, "%v", errs)
	require.Len(t, readTree(t, o.Dir), 9)
}

func TestHostsAreNamesThatACertificateCanHave(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"authority:7400", "https://authority", "", "0.0.0.0", "a b", "999.1.2.3", "1.2.3", "a_b..c", "*", "a.*", "-a", "a$b", strings.Repeat("a", 64)} {
		_, err := setup.ParseHosts([]string{host})
		require.Error(t, err, host)
	}
	hosts, err := setup.ParseHosts([]string{"authority.example.com", "[2001:db8::1]", "127.0.0.1", "Authority.example.com"})
	require.NoError(t, err)
	require.Equal(t, "localhost, authority.example.com, 127.0.0.1, ::1, 2001:db8::1", hosts.String())
	hosts, err = setup.ParseHosts([]string{"Bücher.example", "my_authority", "*.example.com", "example.com.", "42"})
	require.NoError(t, err)
	require.Equal(t, []string{"localhost", "xn--bcher-kva.example", "my_authority", "*.example.com", "example.com", "42"}, hosts.Names)
}
