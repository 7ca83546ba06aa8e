package sites_test

import (
	"cmp"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/history"
	"github.com/forgeyard/concurrency/e2e/internal/freeze"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/guard"
)

// The domains and scopes of the tests.
const (
	acme   = "acme/*"
	europe = "acme/environment:eu-*"

	prod    = "acme/environment:prod"
	staging = "acme/environment:staging"
	paris   = "acme/environment:eu-paris"
	globex  = "globex/environment:prod" // stays in the domain *, which has no standby
)

// testPolicy lets the next holder in without a person, except in acme/release-channel.
func testPolicy() map[string]any {
	return map[string]any{"version": 1, "rules": []any{
		map[string]any{"match": "acme/environment:*", "why": "scenarios", "on_unclean_end": "free"},
		map[string]any{"match": "globex/environment:*", "why": "scenarios", "on_unclean_end": "free"},
		map[string]any{"match": "acme/release-channel:*", "why": "somebody has to look", "on_unclean_end": "reconcile"},
	}}
}

// newSession has a ttl, and stops to write after the other time without an answer.
func newSession(ttl, uncertainAfter time.Duration) cluster.Session {
	return cluster.Session{TTL: ttl, Interval: time.Second, UncertainAfter: uncertainAfter, KillGrace: 500 * time.Millisecond, Margin: time.Second}
}

// layout says how two sites are built. The zero value has east on Postgres and west on SQLite.
type layout struct {
	swapped    bool            // east is on SQLite
	ownServer  bool            // the Postgres can be restored, and has a clock of its own
	ahead      time.Duration   // that clock, at first
	replicas   int             // on Postgres; 0: one
	east, west cluster.Session // zero: a ttl of 10 s
	bin        string          // empty: the programs as they are
}

// world is two sites that know each other. East owns everything.
type world struct {
	*testing.T
	dir        string
	east, west *site
	freezes    *freeze.Watcher
	broken     bool // a broken promise was reported

	history *history.History   // of the provider without a guard
	guarded *provider.Provider // the other one
	urls    []cluster.Provider
}

// onBothStores runs a test, and with LONG=1 again with the stores swapped.
func onBothStores(t *testing.T, l layout, test func(*world)) {
	t.Parallel()
	if os.Getenv("LONG") == "" {
		test(newWorld(t, l))
		return
	}
	for name, swapped := range map[string]bool{"east on Postgres": false, "east on SQLite": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := l
			l.swapped = swapped
			test(newWorld(t, l))
		})
	}
}

func newWorld(t *testing.T, l layout) *world {
	dir, err := os.MkdirTemp("/tmp", "fy-") // short, since sockets lie in it
	require.NoError(t, err)
	w := &world{T: t, dir: dir, freezes: freeze.StartWatcher(t.Context()), history: history.New(time.Now()), guarded: provider.New()}
	t.Cleanup(w.removeDir)
	require.NoError(t, os.Chmod(dir, 0o755)) // Postgres reads its clock there
	w.startProvider("plain", http.HandlerFunc(w.takeAll))
	w.startProvider("guarded", w.guarded)
	usual := newSession(10*time.Second, 7*time.Second)
	w.east = w.newSite("east", !l.swapped, l, cmp.Or(l.east, usual))
	w.west = w.newSite("west", l.swapped, l, cmp.Or(l.west, usual))
	w.east.other, w.west.other = w.west, w.east
	w.east.retryCommand("sites", "add", "west", w.west.address(), "--code", w.west.readCode())
	w.west.retryCommand("sites", "join", "east", w.east.address(), w.east.readCode())
	w.east.addNode()
	w.west.addNode()
	t.Cleanup(w.checkHistory)
	return w
}

func (w *world) removeDir() {
	if w.Failed() {
		w.Logf("logs are kept in %s", w.dir)
		return
	}
	os.RemoveAll(w.dir)
}

func (w *world) startProvider(name string, h http.Handler) {
	srv := httptest.NewUnstartedServer(h)
	srv.Config.ConnContext = provider.ConnContext
	srv.Start()
	w.Cleanup(srv.Close)
	w.urls = append(w.urls, cluster.Provider{Name: name, URL: srv.URL})
}

// takeAll is the provider without a guard. It notes when the machine got a request, however late it reads it.
func (w *world) takeAll(out http.ResponseWriter, r *http.Request) {
	_, mark, err := guard.FromHeader(r.Header)
	came, unknown := provider.LastByte(r.Context())
	if unknown != nil {
		came = time.Now()
	}
	if err != nil {
		w.Errorf("a request came without a token: %v", err)
	}
	at := w.history.At(came)
	w.history.Wrote(history.Write{
		Scope:    r.Header.Get(guard.HeaderScope),
		Lease:    mark.Lease,
		Token:    uint64(mark.Epoch),
		Accepted: true,
		Arrived:  at,
		LastByte: at,
		Finished: at,
	})
	out.WriteHeader(http.StatusNoContent)
}

func (w *world) now() time.Duration { return w.history.At(time.Now()) }

// checkHistory ends the program if a scope has had two owners, or an epoch has fallen.
func (w *world) checkHistory() {
	broken := provider.Judge(w.guarded.Log(), false)
	violations := w.history.Audit()
	for _, v := range violations[:min(len(violations), 3)] {
		broken = errors.Join(broken, errors.New(w.history.Story(v)))
	}
	w.exitOnViolation(broken)
}

// exitOnViolation ends the program if err says how a promise was broken. The logs stay.
func (w *world) exitOnViolation(err error) {
	w.Helper()
	if err != nil && !w.broken {
		w.broken = true // the last look of the judge would tell it again
		w.Fail()
		promise.Kept(w, err)
	}
}

// requireUnlessPaused requires what is no promise: it holds unless the machine was paused, which lets
// both sites come back and may cost holds. The promises are judged in any case.
func (w *world) requireUnlessPaused(holds bool, format string, args ...any) {
	w.Helper()
	if !holds && w.freezes.MeasureLongest() > longFreeze {
		w.Skipf("the machine has stood still, so this need not hold: "+format, args...)
	}
	require.Truef(w, holds, format, args...)
}

// retryUntilSuccess repeats a step until it works.
func (w *world) retryUntilSuccess(step func() error) {
	w.Helper()
	for began, rest := time.Now(), 100*time.Millisecond; ; rest = min(2*rest, 1500*time.Millisecond) {
		err := step()
		if err == nil {
			return
		}
		if time.Since(began) > waitTimeout || !sleep(w.Context(), rest) {
			require.NoError(w, err, "for %s", waitTimeout)
		}
	}
}

// cutLink ends the link between the sites. Nodes and users still reach their own site.
func (w *world) cutLink() {
	w.east.innerRelay.Refuse()
	w.west.innerRelay.Refuse()
}

func (w *world) healLink() {
	w.east.innerRelay.Heal()
	w.west.innerRelay.Heal()
}
