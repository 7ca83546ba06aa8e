package main

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

const (
	// attempt has the same command line whatever $DO is. $RUN is the pid of its run.
	attempt = `sh -c 'RUN=$$ exec "$FY" run --wait 1m $FLAGS -- bash -c "eval \"\$DO\""'`
	retry   = `DO='echo repeated' ` + attempt
	// freeScope has the policy free, so no block of its own refuses a retry.
	freeScope = "acme/custom:lock"
)

// A job with a retry prints the exit code of that, and then what another command prints.
const jobWithRetry = attempt + ` || true
	` + retry + ` && echo 0 || echo $?
	"$FY" run $FLAGS -- echo other`

// readPost responds only with an interim status.
func readPost(t *testing.T, c net.Conn) {
	_, err := http.ReadRequest(bufio.NewReader(c))
	require.NoError(t, err)
	_, err = io.WriteString(c, "HTTP/1.1 100 Continue\r\n\r\n")
	require.NoError(t, err)
	_, _ = io.Copy(io.Discard, c) // a reset ends it too
	c.Close()
}

func TestRetry_IsRefusedBesideItsUnknownAttempt(t *testing.T) {
	t.Parallel()
	const givesUpPost = openConsole + `printf 'POST / HTTP/1.1\r\nHost: a\r\n\r\n' >&3; read -r <&3; exit 28`
	endings := map[string]struct {
		script string
		serve  func(*testing.T, net.Conn)
	}{
		"a timeout during ssh":  {startRemoteWork + `timeout 0.01 sleep 1000; exit`, serveLikeSSH},
		"a POST that is left":   {givesUpPost, readPost},
		"a kill of the command": {startRemoteWork + `kill -9 $$`, serveLikeSSH},
		"a kill of its run":     {startRemoteWork + `kill -9 $RUN; sleep 1000`, serveLikeSSH},
	}
	const afterAcquire = `eval "$("$FY" acquire --scope $S --for 1h)"; eval "$JOB"`
	places := map[string]struct {
		outer, flags string
		isConfined   bool
	}{
		"after acquire":           {outer: afterAcquire, flags: "--scope " + prod},
		"confined after acquire":  {outer: afterAcquire, flags: "--confine --scope " + prod, isConfined: true},
		"inside a run":            {outer: `"$FY" run --scope $S -- sh -c "$JOB"`, flags: "--scope " + prod},
		"inside a confined run":   {outer: `"$FY" run --confine --scope $S -- sh -c "$JOB"`, flags: "--confine --scope " + prod, isConfined: true},
		"with a scope of its own": {outer: afterAcquire, flags: "--scope " + freeScope},
	}
	for placeName, place := range places {
		for endingName, ending := range endings {
			t.Run(endingName+" "+placeName, func(t *testing.T) {
				t.Parallel()
				if place.isConfined {
					exectest.NeedNamespaces(t)
				}
				s, accept := startWithConsole(t, slow())
				j := newSteps(t, s)
				j.env = append(j.env, "JOB="+jobWithRetry, "FLAGS="+place.flags, "DO="+ending.script)
				p := j.start(place.outer)
				ending.serve(t, accept())
				require.Equal(t, "118\nother", p.output(), p.stderr())
				require.Contains(t, p.stderr(), ": an earlier step of this job had the same command line")
			})
		}
	}
}

// startJobWithUnknownStep returns a job that holds prod, and whose first attempt was killed.
func startJobWithUnknownStep(t *testing.T, opts sidecartest.Options, flags string) (*sidecartest.Sidecar, *steps) {
	t.Helper()
	s := sidecartest.Start(t, opts)
	j := newSteps(t, s)
	j.env = append(j.env, "FLAGS="+flags)
	j.acquire("$FLAGS --for 1h")
	j.step(137, `DO='kill -9 $$' `+attempt)
	return s, j
}

func TestRetry_IsRefusedAfterARestartOfTheSidecar(t *testing.T) {
	t.Parallel()
	s, j := startJobWithUnknownStep(t, slow(), "--scope "+prod)
	s.Stop()
	s.Run()
	status := t.TempDir() + "/status.json"
	out, said := j.step(cli.ExitBlocked, `"$FY" sidecar status --wait 1m >&2; FLAGS="$FLAGS --status-file `+status+`" `+retry)
	require.Empty(t, out)
	unknown := s.Journal.List(journal.Filter{State: effect.Unknown})
	require.Len(t, unknown, 1)
	require.Contains(t, said, "effect "+unknown[0].ID)
	text, err := os.ReadFile(status)
	require.NoError(t, err)
	require.Contains(t, string(text), `"reason": "unknown-attempt"`)

	j.step(0, `FLAGS="--scope `+freeScope+`" `+retry) // for another scope, it is another step
}

func TestRetry_RunsWhenTheOutcomeIsKnown(t *testing.T) {
	t.Parallel()
	s, j := startJobWithUnknownStep(t, slow(), "--scope "+prod)
	for _, e := range s.Journal.List(journal.Filter{State: effect.Unknown}) {
		s.Journal.Reconcile(e.ID, effect.Failed, "a probe has found nothing")
	}
	j.step(3, `DO='exit 3' `+attempt)
	j.step(0, retry)
}

func TestRetry_RunsIfAnUnknownOutcomeBlocksNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		opts  sidecartest.Options
		flags string
	}{
		"the policy free": {neverBlocked(), "--scope " + prod},
		"a shared lease":  {slow(), "--shared --scope " + prod},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, j := startJobWithUnknownStep(t, c.opts, c.flags)
			j.step(0, retry)
		})
	}
}

func TestRetry_IsRefusedAfterEachKillOfARun(t *testing.T) {
	t.Parallel()
	j := newSteps(t, sidecartest.Start(t, slow()))
	j.acquire("--scope $S --for 1h")
	const step = `sh -c 'RUN=$$ exec "$FY" run --wait 1m --scope $S -- sh -c "kill -9 \$RUN; sleep 1000" "$0"' `
	for _, code := range []int{137, cli.ExitBlocked} {
		j.step(code, step+"first; exit")
		j.step(code, step+"second; exit")
	}
}

// The step uses the base URL of the job, so its release does not wait for the write.
func TestRetry_WaitsForAWriteThatOutlivesItsAttempt(t *testing.T) {
	t.Parallel()
	arrived := make(chan struct{})
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // only then does the context end with the connection
		close(arrived)
		<-r.Context().Done()
	}))
	t.Cleanup(provider.Close)
	t.Cleanup(provider.CloseClientConnections)
	opts := slow()
	opts.Providers = []sidecar.ProviderConfig{{Name: "plans", URL: provider.URL}}
	j := newSteps(t, sidecartest.Start(t, opts))
	variables, _ := j.step(0, `eval "$("$FY" acquire --scope $S --for 1h --with-key)"; env | grep ^FORGEYARD_`)
	j.env = append(j.env, variables...)
	giveUp := makeFIFO(t)
	j.env = append(j.env, "FLAGS=--scope "+prod, "GIVE_UP="+giveUp)
	first := j.start(`URL=$FORGEYARD_URL_PLANS DO='curl -s --noproxy "*" -d x $URL/a & read -r <$GIVE_UP; kill $!; wait; exit 28' ` + attempt)
	<-arrived
	require.NoError(t, os.WriteFile(giveUp, []byte("\n"), 0))
	code, _ := first.end()
	require.Equal(t, 28, code, first.stderr())

	second := j.start(`FLAGS="$FLAGS -v" ` + retry)
	second.hear(second.errs) // it has the lease
	provider.CloseClientConnections()
	code, _ = second.end()
	require.Equal(t, cli.ExitBlocked, code, second.stderr())
	require.Empty(t, second.printed())
}
