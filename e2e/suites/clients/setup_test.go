package clients_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/short"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

// waitTimeout bounds every wait for what must happen.
const waitTimeout = 5 * time.Minute

// TestMain builds Forgeyard if it has to, and puts it in front of PATH with what `make clients` installs.
func TestMain(m *testing.M) {
	if url := os.Getenv(asPointerMover); url != "" {
		os.Exit(movePointer(url, os.Args[1]))
	}
	short.ExitIfSet()
	installed, err := filepath.Abs("../../../bin/clients/bin")
	if err != nil {
		panic(err)
	}
	os.Setenv("PATH", installed+":"+os.Getenv("PATH"))
	dir, err := os.MkdirTemp("", "forgeyard-bin-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	bin, err := cluster.Programs(dir)
	if err != nil {
		panic(err)
	}
	os.Setenv(cluster.EnvBin, bin)
	os.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	m.Run()
}

// requirePrograms skips the test if a program is missing. Where CI has to run the test, it fails instead.
func requirePrograms(t *testing.T, nightly bool, programs ...string) {
	t.Helper()
	for _, name := range programs {
		if _, err := exec.LookPath(name); err == nil {
			continue
		}
		missing := name + " is not installed: `make clients` installs it"
		if nightly {
			missing = name + " is not built: `make clients LONG=1` builds it"
		}
		if os.Getenv("CI") == "true" && (!nightly || os.Getenv("CI_LEVEL") == "nightly") {
			t.Fatal(missing)
		}
		t.Skip(missing)
	}
}

// site is the directory and the environment that one client and its server share.
type site struct {
	t    *testing.T
	dir  string // logs and the data of servers
	work string // where the client runs, and its HOME
	env  []string
}

// newSite gives programs an environment without the credentials and proxies of this machine, and
// without their update checks, telemetry and metadata lookups.
func newSite(t *testing.T) *site {
	t.Helper()
	dir := shortdir.NewForLogs(t)
	s := &site{t: t, dir: dir, work: filepath.Join(dir, "work")}
	require.NoError(t, os.Mkdir(s.work, 0o700))
	s.env = []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + s.work, "LANG=C.UTF-8", "NO_COLOR=1", "DO_NOT_TRACK=1",
		"AWS_EC2_METADATA_DISABLED=true", "CHECKPOINT_DISABLE=1", "MINIO_UPDATE=off", "MINIO_CALLHOME_ENABLE=off",
		"GH_NO_UPDATE_NOTIFIER=1", "GH_NO_EXTENSION_UPDATE_NOTIFIER=1", "GH_TELEMETRY=false", "OTEL_TRACES_EXPORTER=none",
		"npm_config_update_notifier=false", "npm_config_audit=false", "npm_config_fund=false",
		"GIT_CONFIG_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0",
	}
	return s
}

func (s *site) setenv(pairs ...string) { s.env = append(s.env, pairs...) }

// writeServerFile makes a file for a server, and returns its path.
func (s *site) writeServerFile(name, text string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	require.NoError(s.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// runShell runs a script outside any job, and returns what it printed.
func (s *site) runShell(script string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Dir, cmd.Env = s.work, s.env
	out, err := cmd.CombinedOutput()
	require.NoError(s.t, err, "%s\n%s", script, out)
	return string(out)
}

// versionNumber matches 1.34.3, and a date that stands for a version.
var versionNumber = regexp.MustCompile(`\d+(\.\d+)+|\d{4}-\d\d-\d\d`)

// readVersion returns the first version that the script prints, or "" for no script.
func (s *site) readVersion(script string) string {
	s.t.Helper()
	if script == "" {
		return ""
	}
	out := s.runShell(script)
	require.Regexp(s.t, versionNumber, out)
	return versionNumber.FindString(out)
}

// startServer runs a server until the test ends.
func (s *site) startServer(program string, args ...string) *cluster.Process {
	s.t.Helper()
	p, err := cluster.Start(cluster.Command{
		Name:    program,
		Path:    program,
		Args:    args,
		Dir:     s.dir,
		Prepare: func(cmd *exec.Cmd) { cmd.Dir, cmd.Env = s.dir, s.env },
	})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { p.Kill() })
	return p
}

// waitUntilReady blocks until a GET of url is answered with 200.
func (s *site) waitUntilReady(server *cluster.Process, url string, header http.Header) {
	s.t.Helper()
	client := &http.Client{Transport: newDirectTransport(), Timeout: waitTimeout}
	defer client.CloseIdleConnections()
	if !poll.Until(waitTimeout, 100*time.Millisecond, func() bool {
		r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, url, nil)
		require.NoError(s.t, err)
		r.Header = header
		if resp, err := client.Do(r); err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return true
			}
		}
		if isClosed(server.Gone()) {
			s.t.Fatalf("%s has ended: %v\n%s", server.Name, server.Err(), server.Tail())
		}
		return false
	}) {
		s.t.Fatalf("%s does not serve:\n%s", server.Name, server.Tail())
	}
}

// randomLoopbackAddress returns an address for a server that cannot report a port of the kernel's choice. The
// host is one of 65,000 on loopback, so that no other server takes the port in between.
func randomLoopbackAddress() string {
	return net.JoinHostPort(fmt.Sprintf("127.0.%d.%d", 1+rand.N(255), 1+rand.N(254)), "9741")
}

// joinLines joins the lines of a script.
func joinLines(text ...string) string { return strings.Join(text, "\n") }
