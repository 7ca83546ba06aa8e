package versions_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// A job uploads until its connections share a sync, and then its sidecar ends. The next job exits with 118 if the
// next sidecar finds an unknown connection.
func TestSharedSync_LeavesNoUnknownConnectionAfterAStop(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	old, current := buildVersions(t, previousRelease(t))
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(server.Close)
	address := server.Listener.Addr().String()

	for name, tt := range map[string]struct {
		end  func(*cluster.Sidecar) error
		next version
	}{
		"an orderly stop, and the old sidecar": {stopWhole, old},
		"a kill, and the new sidecar":          {(*cluster.Sidecar).Kill, current},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := shortdir.New(t)
			authority := current.newStack(t, dir, nil).StartDevAuthority("")
			m := &machine{t: t, Stack: current.newStack(t, dir, authority)}
			m.Bin = filepath.Join(dir, "bin")
			require.NoError(t, os.Mkdir(m.Bin, 0o700))
			m.installProgram("forgeyard-sidecar", current)
			node := m.StartSidecar(cluster.SidecarConfig{
				Node:      "runner",
				Session:   steadySession(),
				Providers: []cluster.Provider{{Name: "files", URL: "tcp://" + address}},
			})
			u := user{t: t, command: current, authority: authority}
			script := fmt.Sprintf(`
				for _ in $(seq 100); do
					curl -fsS -d file %s || exit
					if ls -l /proc/%d/fd | grep -q forgeyard-journal-; then shares=yes; break; fi
				done
				echo "shares ${shares:-no}"; read -r _`, address, node.PID())
			j := u.startJob(node, prod, script, "--confine", "--wait", "1m")
			require.Equal(t, "yes", j.waitForLine("shares "))
			waitUntilSettled(t, node)

			require.NoError(t, tt.end(node))
			m.installProgram("forgeyard-sidecar", tt.next)
			require.NoError(t, node.Restart(t.Context()))
			j.goesOn("")
			j.requireExit(0)
			require.NotContains(t, node.Tail(), "damaged")
			u.startJob(node, prod, "true", "--wait", "1m").requireExit(0)
		})
	}
}

func waitUntilSettled(t *testing.T, node *cluster.Sidecar) {
	isOpen := func(e *pb.Effect) bool { return e.GetState() == "started" }
	require.Eventually(t, func() bool {
		list, err := node.Local().Effects(t.Context())
		return err == nil && !slices.ContainsFunc(list.GetEffects(), isOpen)
	}, waitTimeout, 5*time.Millisecond)
}
