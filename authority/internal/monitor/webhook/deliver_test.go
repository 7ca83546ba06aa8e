package webhook

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/transport/lookup"
)

// retryDelay is the backoff that the last attempt has stored.
func (f *fixture) retryDelay() time.Duration {
	h := f.readHealth()
	return h.NotBefore.Sub(h.UpdatedAt)
}

func TestAFailedMessageIsRetriedWithBackoffForADay(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		f.receiver.respondWithStatus(http.StatusNotFound)
		f.blockScope(prod)
		ids := map[string]int{}
		for _, seconds := range []time.Duration{1, 2, 4, 8, 16, 30, 30} {
			f.deliverOnce()
			require.Equal(t, seconds*time.Second, f.retryDelay())
			f.advanceClock(seconds * time.Second)
			ids[f.receiver.takeRequests()[0].header.Get("webhook-id")]++
		}
		require.Len(t, ids, 1)

		f.advanceClock(maxEventAge - time.Hour)
		f.deliverOnce()
		require.Len(t, f.receiver.takeRequests(), 1)
		require.Greater(t, f.readHealth().Lag, maxEventAge-time.Hour)

		f.advanceClock(time.Hour)
		require.Empty(t, deliverAll[message](f))
		require.Equal(t, expiredReason, f.readHealth().DropReason)
		require.Zero(t, f.readHealth().Failures)
		require.EqualValues(t, 1, f.Sum("forgeyard_webhook_messages_total", "result", resultDropped))
	})
}

func TestDeliver_StopsAt410UntilAReload(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		f.receiver.respondWithStatus(http.StatusGone)
		f.blockScope(prod)
		require.Len(t, deliverAll[message](f), 1)
		f.advanceClock(time.Hour)
		require.Empty(t, deliverAll[message](f))
		require.True(t, f.readHealth().Disabled)

		f.receiver.respondWithStatus(http.StatusNoContent)
		f.applyEndpoints(f.endpoint)

		require.Equal(t, []string{"blocked " + prod}, listEvents(deliverAll[message](f)))
		require.False(t, f.readHealth().Disabled)
	})
}

func TestDeliver_CountsWhatADisabledWebhookDrops(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		f.receiver.respondWithStatus(http.StatusGone)
		f.blockScope(prod)
		require.Len(t, deliverAll[message](f), 1)

		for range 2 {
			f.advanceClock(maxEventAge/2 + time.Hour)
			require.Empty(t, deliverAll[message](f))
		}

		require.EqualValues(t, 1, f.Sum("forgeyard_webhook_messages_total", "result", resultDropped))
		require.True(t, f.readHealth().Disabled)
	})
}

func TestRetryAfterDelaysTheNextAttempt(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		f.blockScope(prod)
		for header, want := range map[string]time.Duration{
			"120": 2 * time.Minute, "99999999999999999999": maxRetryAfter, time.Now().Add(time.Hour).UTC().Format(http.TimeFormat): maxRetryAfter,
		} {
			f.receiver.respondWith(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Retry-After", header)
				w.WriteHeader(http.StatusTooManyRequests)
			})
			require.Len(t, deliverAll[message](f), 1, header)
			require.Equal(t, want, f.retryDelay(), header)
			f.advanceClock(want)
		}
		f.receiver.respondWithStatus(http.StatusNoContent)
		require.Len(t, deliverAll[message](f), 1)
		require.Zero(t, f.readHealth().Lag)
	})
}

func TestARedirectIsNotFollowed(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		other := newReceiver(t)
		f.receiver.respondWith(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect).ServeHTTP)
		f.blockScope(prod)
		f.deliverOnce()
		require.Empty(t, other.takeRequests())
		require.Equal(t, "the response has status 307", f.readHealth().Error)
	})
}

func TestOneReplicaSendsAndAnotherTakesOver(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		dying := f.newOtherSender()
		f.blockScope(prod)
		claimed, err := dying.claimNext(t.Context(), f.endpoint)
		require.NoError(t, err)
		require.Empty(t, deliverAll[message](f))

		f.advanceClock(claimTime)
		got := deliverAll[message](f)
		require.Len(t, got, 1)
		require.Equal(t, claimed.id, got[0].ID)
		swapped, err := dying.swapCursor(t.Context(), claimed.cursor)
		require.NoError(t, err)
		require.False(t, swapped, "a replica that was paused must not move the cursor back")
	})
}

func TestAHangingReceiverDelaysNothing(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		hanging, delivered := make(chan struct{}, 10), make(chan struct{}, 10)
		f.receiver.respondWith(func(_ http.ResponseWriter, r *http.Request) {
			hanging <- struct{}{}
			<-r.Context().Done()
		})
		healthy := newReceiver(t)
		healthy.respondWith(func(http.ResponseWriter, *http.Request) { delivered <- struct{}{} })
		f.sender.client.Transport = lookup.NewTransport(nil) // whatever waits for the receiver now waits for ever
		ctx, stop := context.WithCancel(t.Context())
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			f.sender.Run(ctx)
		}()
		f.blockScope(prod)
		<-hanging

		f.applyEndpoints(f.endpoint, Endpoint{name: "pager", format: formatJSON, url: healthy.URL, patterns: []string{"*"}})
		f.blockScope(staging)
		<-delivered
		stop()
		<-stopped

		f.receiver.respondWith(nil)
		f.receiver.takeRequests()
		f.advanceClock(claimTime) // a paused machine can make the shutdown leave its claim
		require.Zero(t, f.readHealth().Failures)
		require.Equal(t, []string{"blocked " + prod, "blocked " + staging}, listEvents(deliverAll[message](f)))
	})
}

func TestSecretsAreNeverShown(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		untrusted := httptest.NewTLSServer(http.NotFoundHandler())
		defer untrusted.Close()
		aborting := newReceiver(t)
		aborting.respondWith(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
		f.receiver.respondWith(func(w http.ResponseWriter, r *http.Request) { http.Error(w, r.URL.Path, http.StatusForbidden) })
		f.blockScope(prod)
		for url, want := range map[string]string{untrusted.URL: "certificate", aborting.URL: "connection", f.receiver.URL: "status 403"} {
			f.endpoint.url = url + secretPath
			f.deliverOnce()
			f.advanceClock(maxBackoff)
			require.Contains(t, f.readHealth().Error, want)
			shown := fmt.Sprint(f.readHealth(), f.Logs.All())
			require.Contains(t, shown, "a webhook delivery failed")
			require.NotContains(t, shown, "s3cret")
			require.NotContains(t, shown, url[strings.Index(url, "//")+2:])
		}
	})
}
