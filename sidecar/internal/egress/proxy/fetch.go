package proxy

import (
	"errors"
	"net/http"
	"os"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

// errSwitched is returned for a provider that makes a tunnel of a read.
var errSwitched = errors.New("the provider switched to another protocol")

// bare reports whether a read is the common kind: it has no body, and may be sent again.
func bare(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && r.ContentLength == 0 && !isRPC(r)
}

// fetch carries a bare read, on the goroutine of its caller.
func (p *Proxy) fetch(w http.ResponseWriter, r *http.Request, c call) {
	req := c.request(r.Context(), r, c.legible(unchanged(r.Header), r.URL.RawQuery))
	l, resp, err := c.upstream.ask(req)
	if err != nil {
		p.unanswered(w, r, c, err)
		return
	}
	defer c.upstream.idleReads.put(l)
	defer resp.Body.Close()
	announce(w.Header(), resp.Trailer)
	p.head(w, r, c, resp)
	w.WriteHeader(resp.StatusCode)
	if resp.Body != http.NoBody && !l.client.Buffered() || len(resp.Trailer) > 0 { // a watch may be silent for long
		_ = http.NewResponseController(w).Flush() // the caller may have disconnected
	}
	if p.pass(flusher{w}, w.Header(), resp) != nil {
		panic(http.ErrAbortHandler) // the caller must see that the answer is not whole
	}
}

// ask sends a bare read. If an idle connection turns out to be closed, it sends the read again on a
// fresh one.
func (u *upstream) ask(req *http.Request) (*link, *http.Response, error) {
	if l := u.idleReads.take(); l != nil {
		resp, err := u.askOn(l, req)
		if err == nil || l.client.Heard() || req.Context().Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return l, resp, err
		}
	}
	conn, raw, err := u.readDialer.dial(req.Context(), u.address)
	if err != nil {
		return nil, nil, err
	}
	l := &link{client: u.client.Over(conn, raw)}
	resp, err := u.askOn(l, req)
	return l, resp, err
}

// askOn makes one attempt, whose answer must begin within the limit.
func (u *upstream) askOn(l *link, req *http.Request) (*http.Response, error) {
	late := false
	stop := clock.Repeat(u.client.Clock, u.limit, func() time.Duration {
		late = true
		l.client.Abort()
		return 0
	})
	resp, err := l.client.RoundTrip(req, nil)
	switch stop(); {
	case err != nil && late:
		return nil, os.ErrDeadlineExceeded
	case err == nil && resp.StatusCode == http.StatusSwitchingProtocols:
		resp.Body.Close()
		return nil, errSwitched
	}
	return resp, err
}

// announce names the trailers that an answer will have.
func announce(h, trailers http.Header) {
	for name := range trailers {
		if !ours(name) {
			h.Add("Trailer", name)
		}
	}
}
