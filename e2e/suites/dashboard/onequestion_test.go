package dashboard_test

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// startNodeWithHosts starts a node with three raw providers, whose server greets and then keeps each connection.
func (s *stack) startNodeWithHosts() *cluster.Sidecar {
	s.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(s.t, err)
	s.t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				_, _ = bufio.NewReader(conn).ReadString('\n')
				fmt.Fprintln(conn, "started")
				<-s.t.Context().Done()
			}()
		}
	}()
	providers := []cluster.Provider{{Name: "plans", URL: s.target}}
	for _, name := range []string{"web1", "web2", "db"} {
		providers = append(providers, cluster.Provider{Name: name, URL: "tcp://" + l.Addr().String()})
	}
	return s.StartSidecar(cluster.SidecarConfig{Node: "runner-3", Session: steadySession(), Providers: providers})
}

// cancelWithEightConnections cancels a job that has finished one write.
func (s *stack) cancelWithEightConnections(on *cluster.Sidecar, scope string) {
	s.t.Helper()
	const script = proxiedWrite + ` >/dev/null
		for address in $FORGEYARD_ADDR_WEB{1,1,1,1,2,2,2} $FORGEYARD_ADDR_DB; do
			exec {fd}<>/dev/tcp/${address/://}; echo deploy >&$fd; read -r <&$fd
		done
		echo ready; read -r <&$fd`
	args := slices.Concat([]string{"run", "--scope", scope, "--holder", "deployment:web-6"}, originFlags("48190", "storefront"))
	cmd := s.JobCommand(on, append(args, "--", "bash", "-c", script)...)
	out, err := cmd.StdoutPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Process.Signal(syscall.SIGTERM))
	require.Error(s.t, cmd.Wait())
	s.waitForOutput("7 more effects", "explain", scope)
}

func TestChromiumReopensEightConnectionsWithOneQuestion(t *testing.T) {
	t.Parallel()
	program := findChromium(t)
	s := startStack(t, cluster.Serving{})
	node := s.startNodeWithHosts()
	s.cancelWithEightConnections(node, prod)
	s.cancelWithEightConnections(node, billing)
	onRunner := s.JobCommand(node, "reopen", billing, "--seen", "nothing runs on the hosts")
	onRunner.Env = slices.DeleteFunc(onRunner.Env, func(v string) bool { return strings.HasPrefix(v, "FORGEYARD_CONFIG=") })
	out, err := onRunner.CombinedOutput()
	require.NoError(t, err, "%s", out)

	s.signInAs("oncall-1")
	b := newBrowser(t, program, s)
	b.runStep("begin", true)
	b.runStep("open", "/")
	b.signIn(tokenOf("oncall-1"))
	b.visitPage(scopePage(prod), "scope-eight-connections", "8 connections were not seen to end cleanly.")
	require.Regexp(t, `(?s)PUT /plans/web.*to db\s+1\s.*to web1\s+4\s.*to web2\s+3\s`, b.runStep("run", "document.body.innerText"))
	require.Equal(t, "1", b.runStep("run", `document.querySelectorAll(".steps input:not([type=hidden])").length`))
	b.runStep("fill", "What did you check?", "the commands have ended on web1, web2 and db")
	b.runStep("click", "Reopen prod")
	b.runStep("see", "1 scope is open again.")

	b.visitPage("/audit", "audit-reopenings", "2 decisions")
	b.visitPage("/", "calm-reopenings", "run:reopen on node runner-3")
}

func TestReopenForm_FromBeforeTheReportOpensNothing(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node := s.startNode("node-a", "", shortSession())
	s.startJobThatIgnoresTERM(node, "deployment:web-6", prod, "--scope", billing, "--no-grace")
	require.NoError(t, node.Pause())
	v := s.signInAs("oncall-1")
	group := v.waitForText("/blocked?select=all", "One decision can open 2.")
	single := v.open(scopePage(prod))

	require.NoError(t, node.Resume())
	s.waitForOutput("was killed", "explain", prod)
	s.waitForOutput("was killed", "explain", billing)
	require.Contains(t, v.press(group, "Reopen the ticked scopes", "seen", "nothing runs").Text(), "Nothing was changed. 2 stay closed.")
	require.Contains(t, v.press(single, "Reopen prod", "seen", "nothing runs").Text(), "esolve these effects first")
	require.Contains(t, v.press(v.open(scopePage(prod)), "Reopen prod", "seen", "nothing runs").Text(), "1 scope is open again.")
}
