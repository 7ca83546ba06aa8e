package sites_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// machine has a sidecar of each site, and an operator's file that knows both. Its commands begin at east.
type machine struct {
	w          *world
	env        []string
	east, west string // the sockets
}

func (w *world) newMachine() machine {
	m := machine{w: w, east: w.east.nodes[0].Socket, west: w.west.nodes[0].Socket}
	for _, s := range []*site{w.east, w.west} {
		text, err := os.ReadFile(s.Replicas[0].OperatorConfig)
		require.NoError(w, err)
		text = fmt.Appendf(text, "socket: %s\nsites: {east: east.yaml, west: west.yaml}\n", s.nodes[0].Socket)
		require.NoError(w, os.WriteFile(filepath.Join(w.dir, s.name+".yaml"), text, 0o600))
	}
	m.env = []string{"PATH=" + w.east.Bin + ":" + os.Getenv("PATH"), "FORGEYARD_CONFIG=" + filepath.Join(w.dir, "east.yaml"), "FORGEYARD_SOCKET=" + m.east}
	return m
}

// script is a shell that runs. Its standard error is a part of its output.
type script struct {
	w    *world
	cmd  *exec.Cmd
	out  *bufio.Reader
	said string
}

func (m machine) startScript(text string) *script {
	ctx, cancel := context.WithTimeout(m.w.Context(), 2*waitTimeout)
	m.w.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "sh", "-ec", "exec 2>&1; "+text)
	cmd.Env, cmd.Dir = m.env, m.w.dir
	out, err := cmd.StdoutPipe()
	require.NoError(m.w, err)
	require.NoError(m.w, cmd.Start())
	return &script{w: m.w, cmd: cmd, out: bufio.NewReader(out)}
}

// waitForLine waits for a line with this text.
func (s *script) waitForLine(text string) {
	s.w.Helper()
	for !strings.Contains(s.said, text) {
		line, err := s.out.ReadString('\n')
		s.said += line
		s.w.requireUnlessPaused(err == nil, "it has not said %q:\n%s", text, s.said)
	}
}

// requireExit requires an exit code, and these texts in the output.
func (s *script) requireExit(code int, texts ...string) {
	s.w.Helper()
	rest, _ := io.ReadAll(s.out) // what is missing fails below
	_ = s.cmd.Wait()             // the code says it
	s.said += string(rest)
	s.w.requireUnlessPaused(s.cmd.ProcessState.ExitCode() == code, "exit code %d instead of %d:\n%s", s.cmd.ProcessState.ExitCode(), code, s.said)
	for _, text := range texts {
		s.w.requireUnlessPaused(strings.Contains(s.said, text), "it has not said %q:\n%s", text, s.said)
	}
}

const tellSocket = ` -- sh -c 'echo "ran at $FORGEYARD_SOCKET"'`

func TestAJobThatWaitedDuringAHandoverRunsAtTheNewSite(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		const frozen = "acme/environment:eu-rome"
		m, holder := w.newMachine(), w.east.startHolder(paris)
		w.east.retryCommand("concurrency", "freeze", frozen, "--new", "--until", "1h", "--reason", "holiday")
		before := m.startScript("forgeyard run --scope " + paris + " --wait 2m" + tellSocket)
		before.waitForLine("is held by")
		parked := m.startScript("forgeyard run --site east --scope " + frozen + " --patient --wait 2m -- true")
		parked.waitForLine("frozen")

		w.east.retryCommand(w.east.handoverArgs(europe, "--no-wait")...)
		const why = europe + " is being handed over to site west"
		during := m.startScript("forgeyard run --scope " + paris + " --wait 2m" + tellSocket)
		during.waitForLine(why)
		w.east.requireDenial("acme/environment:eu-oslo", busy, why)
		m.startScript("forgeyard run --scope acme/environment:eu-oslo -- true").requireExit(busy, why)

		holder.finish()
		for _, job := range []*script{before, during} {
			job.requireExit(0, paris+" belongs to site west ("+w.west.address()+"); asking its sidecar at "+m.west, "ran at "+m.west)
		}
		parked.requireExit(refused, "forgeyard: "+frozen+" belongs to site west")
	})
}

func TestCommandsFollowToTheSiteThatOwnsTheScope(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		m := w.newMachine()
		w.east.handsOver(acme)
		w.west.requireGrant(prod)
		const effect = "forgeyard effect --provider git --operation push -- echo pushed"
		const acquire = "forgeyard acquire --for 1m --wait 1m --scope "
		m.startScript("forgeyard run --wait 1m --scope "+prod+" -- "+effect).requireExit(0, "pushed")
		m.startScript(`eval "$(`+acquire+prod+`)"; `+effect+"; forgeyard release").requireExit(0, "pushed", prod+" is released")
		m.startScript(acquire+prod+" --lineage job-1; "+acquire+globex+" --lineage job-1; forgeyard release --lineage job-1").requireExit(0, prod+" is released", globex+" is released")
		m.startScript(`eval "$(`+acquire+globex+`)"; trap 'forgeyard release' EXIT; `+acquire+prod).requireExit(refused, "an earlier step holds "+globex+" here", globex+" is released")
		m.startScript("forgeyard run --wait 1m --scope "+prod+" --lineage p-1 --keep-for 1m -- true; forgeyard give-back --lineage p-1 --scope "+prod).requireExit(0, prod+" was given back")
		m.startScript("forgeyard run --wait 1m --scope "+globex+" -- forgeyard once --operation acme/publish --subject shop --key 1 -- "+effect).requireExit(0, "asking its sidecar at "+m.west, "pushed")
		m.startScript("forgeyard run --wait 2s --scope "+prod+" --scope "+globex+" -- true").requireExit(refused, "was asked already")
		m.startScript("forgeyard run --wait 1m --site west --scope "+prod+tellSocket).requireExit(0, "ran at "+m.west)
		m.startScript("forgeyard concurrency freeze "+staging+" --new --until 1h --reason holiday; forgeyard concurrency reservations --site west").requireExit(0, "west.yaml says", "holiday")

		c, err := client.Dial(m.east)
		require.NoError(w, err)
		defer c.Close()
		s, err := scope.Parse(prod)
		require.NoError(w, err)
		_, err = c.Acquire(w.Context(), s, client.Wait(time.Minute))
		var other *client.OtherSiteError
		require.ErrorAs(w, err, &other)
		require.Equal(w, "west", other.Site)
		require.ErrorAs(w, err, new(*client.RefusedError))
	})
}

func TestASidecarLeavesNothingAtAnotherSite(t *testing.T) {
	onBothStores(t, layout{}, func(w *world) {
		astray := w.west.StartSidecar(cluster.SidecarConfig{Node: "astray", Site: "east", Session: w.west.session})
		const both = `authority.site is "east", and the authority is site "west"`
		w.newMachine().startScript("forgeyard run --scope "+prod+" --socket "+astray.Socket+" -- true").requireExit(116, both)
		require.Regexp(w, `(?s)site +east\n.*`+both, w.west.retryCommand("sidecar", "status", "--socket", astray.Socket))
		require.Contains(w, astray.Tail(), strings.ReplaceAll(both, `"`, `\"`))
		require.NotContains(w, w.west.retryCommand("concurrency", "nodes"), "astray")

		answer, err := http.Get("http://" + astray.Ops + "/metrics")
		require.NoError(w, err)
		defer answer.Body.Close()
		metrics, err := io.ReadAll(answer.Body)
		require.NoError(w, err)
		require.Regexp(w, `forgeyard_sidecar_wrong_site_total\{found="west",site="east"\} [1-9]`, string(metrics))
	})
}

func TestANodeOfASiteDoesNotEnrolAtAnAuthorityWithoutOne(t *testing.T) {
	t.Parallel()
	s := fixture.New(t)
	a := s.StartDevAuthority("")
	_, err := cluster.StartSidecar(t.Context(), s.Options, a, cluster.SidecarConfig{Node: "astray", Site: "east", Session: newSession(10*time.Second, 7*time.Second)})
	require.ErrorContains(t, err, `: authority.site is "east", and the authority has no site.name`)
}
