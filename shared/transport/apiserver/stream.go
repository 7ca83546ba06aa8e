package apiserver

import (
	"context"
	"net/http"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
)

// writeGrace is how long a handler may still write after it was told to end.
const writeGrace = time.Second

// ServeUntil serves a request whose response may be endless. When stop is done, the context of the
// request ends, and a write to a caller that does not read fails.
func ServeUntil(stop context.Context, h http.Handler, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	cancelled := make(chan struct{})
	forget := context.AfterFunc(stop, func() {
		defer close(cancelled)
		_ = http.NewResponseController(w).SetWriteDeadline(clock.System().Now().Add(writeGrace)) // a closed connection needs none
		cancel()
	})
	defer func() {
		if !forget() {
			<-cancelled // w must not be used after the handler has returned
		}
	}()
	h.ServeHTTP(w, r.WithContext(ctx))
}
