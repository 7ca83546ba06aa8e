package via_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// awaitSteps returns when the command has gone on for so long, or has ended.
func (s *scene) awaitSteps(d time.Duration) {
	until := time.Now().Add(d)
	s.await("the time has passed", func() bool {
		return s.readLastTime("steps").After(until) || len(s.listProcesses(stepper)) == 0
	})
}

// requireSuccess lets the command finish when its permit from before an outage is over.
func (s *scene) requireSuccess(outage time.Duration) {
	s.awaitSteps(guideSession().TTL - guideSession().Margin - outage)
	s.write("finish", "")
	require.NotContains(s.t, s.job.requireExit(0), "TERM")
	s.startOnOther("--scope", s.scope, "--", "true").requireExit(0)
}

func TestVia_JobOutlastsAnOutage(t *testing.T) {
	m := startTeam(t)
	if m == nil {
		return
	}
	withGuideTimes := ending{policy: checked, obeys: true, gate: cluster.SidecarConfig{Session: guideSession()}}
	runSideBySide(t, map[string]func(*testing.T){
		"30 s without the authority": func(t *testing.T) {
			s := m.startScene(t, "authority", withGuideTimes)
			cutUplink(s)
			s.awaitSteps(30 * time.Second)
			s.uplink.Heal()
			s.requireSuccess(30 * time.Second)
		},
		"20 s of dropped packets": func(t *testing.T) {
			s := m.startScene(t, "link", withGuideTimes)
			heal := s.dropPackets()
			s.awaitSteps(20 * time.Second)
			heal()
			s.requireSuccess(20 * time.Second)
		},
		"a restart of the sidecar": func(t *testing.T) {
			s := m.startScene(t, "restart", withGuideTimes)
			inTurn(killSidecar, restartSidecar)(s)
			s.requireSuccess(0)
		},
		"uploads on a slow link": m.testSlowUploads,
	})
}

// testSlowUploads takes twice as long as a permit of the installed times lasts.
func (m *team) testSlowUploads(t *testing.T) {
	shop := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if size, err := io.Copy(io.Discard, r.Body); err == nil && size == 300_000 {
			_, _ = io.WriteString(w, "stored\n")
		}
	}))
	defer shop.Close()
	l := m.addLaptop(t, cluster.SidecarConfig{Providers: []cluster.Provider{{Name: "shop", URL: shop.URL}}})
	l.runScript("head -c 300000 /dev/urandom >build; tc -n " + l.network + " qdisc add dev far root tbf rate 1mbit burst 16k latency 400ms")

	const uploads = `for i in $(seq 12); do curl -sS -T build "$FORGEYARD_URL_SHOP/$i" & done; wait`
	log := l.startVia("--scope", checked+"uploads", "--wait", "1m", "--", "sh", "-c", uploads).requireExit(0)

	require.Equal(t, strings.Repeat("stored\n", 12), log)
}
