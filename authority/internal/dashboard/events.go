package dashboard

import (
	"fmt"
	"net/http"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
)

const (
	// MaxStreams is how many open pages one replica keeps up to date.
	MaxStreams = 1000
	// keepAlive is below the idle timeouts of common proxies, which begin at 30 s.
	keepAlive    = 20 * time.Second
	writeTimeout = 30 * time.Second
)

// serveEventStream tells a page when it must be loaded again (HTML Living Standard, 9.2). An event carries
// only a version, so one template makes both the page and its updates.
func (d *Dashboard) serveEventStream(w http.ResponseWriter, r *http.Request) {
	if _, ok := d.signedInReader(r); !ok {
		http.Error(w, "sign in first", http.StatusForbidden)
		return
	}
	defer d.streams.Add(-1)
	if d.streams.Add(1) > MaxStreams {
		d.metrics.refusals.WithLabelValues("too-many-streams").Inc()
		d.Log.Warn("a page is not kept up to date: too many are open", zap.Int("limit", MaxStreams))
		http.Error(w, fmt.Sprintf("at most %d pages are kept up to date", MaxStreams), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would keep the events back
	for sent, at := "", d.Clock.Boot(); r.Context().Err() == nil; {
		p, ok := d.signedInReader(r)
		if !ok {
			d.writeEvent(w, "event: ended\ndata: signed out\n\n")
			return
		}
		version := d.awaitNextVersion(r, p)
		switch {
		case version != sent:
			ok, at = d.writeEvent(w, "event: changed\ndata: "+version+"\n\n"), d.Clock.Boot()
		case d.Clock.Boot().Sub(at) >= keepAlive:
			ok, at = d.writeEvent(w, ": still here\n\n"), d.Clock.Boot()
		}
		if sent = version; !ok {
			return
		}
	}
}

func (d *Dashboard) signedInReader(r *http.Request) (access.Person, bool) {
	s, ok := d.Sessions.Of(r)
	return s.Person, ok && s.Person.May(access.Read) == nil
}

// awaitNextVersion waits for the next read of the store.
func (d *Dashboard) awaitNextVersion(r *http.Request, p access.Person) string {
	b, err := d.Overview.Next(r.Context(), p)
	if err != nil {
		return "unavailable"
	}
	health, _ := d.Doctor.Latest(p) // without a report, the version depends on the board alone
	site := d.Sites.Notice(p)
	return fmt.Sprintf("%x-%s-%x-%t", b.Version, health.Severity, site.Serial, site.Waits == "")
}

func (d *Dashboard) writeEvent(w http.ResponseWriter, text string) bool {
	c := http.NewResponseController(w)
	_ = c.SetWriteDeadline(d.Clock.Now().Add(writeTimeout)) // a closed connection needs none
	_, err := fmt.Fprint(w, text)
	ok := err == nil && c.Flush() == nil
	_ = c.SetWriteDeadline(time.Time{}) // HTTP/2 resets a stream when its deadline passes, also while it is idle
	return ok
}
