package proxy

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// maxSavedProbe bounds what one probe adds to the journal, in bytes.
const maxSavedProbe = 4 << 10

// savedProbe is effect.Effect.SavedProbe. It exists only for a request without credentials. A probe must not be
// sent without those of its request, because a provider may respond to a stranger with 404.
//
// The provider's URL, the path of an own route and the headers that a route gives its probe may hold secrets. The
// next sidecar takes them from its configuration.
type savedProbe struct {
	// The write, by which the next sidecar finds the route in its own configuration.
	URLDigest       string `json:"url_digest"`
	Route           string `json:"route"`
	Method          string `json:"method"`
	Path            string `json:"path,omitempty"` // empty: it is exactly that of an own route
	InterceptedHost string `json:"intercepted_host,omitempty"`

	Header        http.Header       `json:"header"`         // of the probe, without those of its route
	RequestValues map[string]string `json:"request_values"` // by the text of their route.Place
	Ended         boottime.Instant  `json:"ended"`
	Changed       bool              `json:"changed,omitempty"`
}

// buildSavedProbe returns nil if the request may have had credentials, or a secret in its path.
func (q *prober) buildSavedProbe(c call, request *http.Request) *savedProbe {
	path, ok := c.pathToSave()
	if !ok || request.URL.RawQuery != "" || q.mayHaveCredentials(request.Header) {
		return nil
	}
	values := map[string]string{}
	for place, value := range q.requestValues {
		values[place.String()] = value
	}
	header := q.header.Clone()
	for name := range c.op.Probe.Headers {
		header.Del(name)
	}
	return &savedProbe{
		URLDigest:       c.digestURL(),
		Route:           c.op.Name,
		Method:          request.Method,
		Path:            path,
		InterceptedHost: c.interceptedHost,
		Header:          header,
		RequestValues:   values,
		Ended:           q.ended,
	}
}

// pathToSave returns false if the path may hold a secret, and the configuration does not spell it out.
func (c call) pathToSave() (path string, ok bool) {
	if c.hasOwnRoute() {
		return "", c.path == c.op.Path
	}
	return c.path, effect.MaskSecrets(c.path) == c.path
}

// digestURL tells whether a restored call goes where the write went.
func (c call) digestURL() string {
	text := c.upstream.url + "\x00" + c.serverBasePath() + "\x00" + c.path
	return fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
}

// mayHaveCredentials is true for any header that is not known to carry none.
func (q *prober) mayHaveCredentials(request http.Header) bool {
	for name := range copyEndToEndHeaders(request) {
		switch name {
		case "Accept", "Accept-Language", "Cache-Control", "Date", "User-Agent", "Traceparent", "Tracestate", "X-Request-Id":
		default:
			if !q.isOnlyForOriginalRequest(name) {
				return true
			}
		}
	}
	return false
}

func (q *prober) saveProbe() {
	if q.saved == nil {
		return
	}
	q.saving.Lock()
	defer q.saving.Unlock()
	q.saved.Changed = q.changed.Load()
	text, _ := json.Marshal(q.saved)                      // plain values always encode
	isLossless := !bytes.Contains(text, []byte(`\ufffd`)) // JSON replaces bytes that are not UTF-8
	if len(text) > maxSavedProbe || !isLossless {
		text = nil
	}
	q.p.cfg.Journal.SaveProbe(q.effect, string(text))
}

// resumeProbes goes on with the probes that the previous process has scheduled.
func (p *Proxy) resumeProbes() {
	for _, e := range p.cfg.Journal.List(journal.Filter{State: effect.Unknown}) {
		if !e.HasScheduledProbe() || e.CopyOf != "" {
			continue
		}
		if q := p.restoreProber(e); q != nil {
			q.enqueueProbes()
			continue
		}
		if p.cfg.Clock.Now().After(e.ProbePlan.DueAt) { // it was probed, or an operator knows that it is overdue
			continue
		}
		p.skipProbe(e)
		p.cfg.Log.Warn("a probe cannot go on after the restart, because its request may have had a secret, which is not stored, or its route has changed; an operator has to find out the outcome",
			zap.Stringer("scope", e.Scope), zap.String("node", p.cfg.Node), zap.Stringer("epoch", e.Epoch), zap.String("effect", e.ID),
			zap.String("provider", e.Provider), zap.String("operation", e.MaskedOperation()))
	}
}

// restoreProber returns nil if e has no saved probe, or the configuration no longer has its route.
func (p *Proxy) restoreProber(e effect.Effect) *prober {
	var saved savedProbe
	if json.Unmarshal([]byte(e.SavedProbe), &saved) != nil {
		return nil
	}
	c, ok := p.restoreCall(e, saved)
	if !ok {
		return nil
	}
	q := newProber(p, c, e)
	q.saved = &saved
	for _, place := range c.op.Probe.Needs() {
		if value, found := saved.RequestValues[place.String()]; found {
			q.requestValues[place] = value
		}
	}
	q.header = q.buildProbeHeaders(saved.Header)
	if !q.setTarget(c, "") {
		return nil
	}
	q.restoreProgress(saved)
	return q
}

func (p *Proxy) restoreCall(e effect.Effect, saved savedProbe) (call, bool) {
	u := p.first.byName[e.Provider]
	if u == nil {
		return call{}, false
	}
	c, ok := saved.findURL(u)
	if !ok {
		return call{}, false
	}
	op, err := u.provider.Routes.Match(saved.Method, c.path, "")
	if err != nil || op.Name != saved.Route || len(op.Probe.Answers) == 0 {
		return call{}, false
	}
	c.op = op
	return c, true
}

// findURL returns a call to the URL of the write, without its route. It is false if the configuration has changed.
func (s savedProbe) findURL(u *upstream) (call, bool) {
	paths := []string{s.Path}
	if s.Path == "" {
		paths = u.provider.Routes.ListPaths(s.Route)
	}
	for _, name := range u.provider.Names() {
		base := strings.TrimSuffix(name.EscapedPath(), "/")
		for _, path := range paths {
			c := call{upstream: u, path: path, base: base, interceptedHost: s.InterceptedHost}
			if c.digestURL() == s.URLDigest {
				return c, true
			}
		}
	}
	return call{}, false
}

// restoreProgress sets the end of the attempt, and makes the latest probe that has come due the next one.
func (q *prober) restoreProgress(saved savedProbe) {
	now, window := q.p.cfg.Clock.Boot(), q.op.Probe.Window
	byWallClock := q.p.cfg.Clock.Now().Sub(q.effect.SettledAt)
	elapsed := minElapsed(saved.Ended, now, byWallClock)
	q.ended = now.Add(-elapsed)
	for q.probes+1 < maxProbes && probeOffset(window, q.probes+1) <= elapsed {
		q.probes++
	}
	isPastLastProbe := byWallClock > probeOffset(window, maxProbes-1) // others have had too long to undo the write
	q.changed.Store(saved.Changed || isPastLastProbe)
}

// minElapsed returns a time that has certainly passed since a reading of the boot clock by an earlier process.
// That clock starts again with the machine, and the wall clock can step, so both must have counted it.
func minElapsed(then, now boottime.Instant, byWallClock time.Duration) time.Duration {
	if now.Before(then) { // the machine has booted since
		then = 0
	}
	return max(min(now.Sub(then), byWallClock), 0)
}
