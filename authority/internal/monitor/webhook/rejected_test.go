package webhook

import (
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// attempt makes n attempts, and returns the events that were sent.
func (f *fixture) attempt(n int) (sent []string) {
	for range n {
		sent = append(sent, listEvents(deliverAll[message](f))...)
		f.advanceClock(maxBackoff)
	}
	return sent
}

// respondInTurn responds with each status once, and then accepts everything.
func (f *fixture) respondInTurn(statuses ...int) {
	next := make(chan int, len(statuses))
	for _, status := range statuses {
		next <- status
	}
	f.receiver.respondWith(func(w http.ResponseWriter, _ *http.Request) {
		select {
		case status := <-next:
			w.WriteHeader(status)
		default:
		}
	})
}

func TestRejected_NothingIsDroppedWhileEverythingIsRejected(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		f.blockScope(prod)
		f.blockScope(staging)
		f.receiver.respondWithStatus(http.StatusBadRequest)
		require.Contains(t, f.attempt(8), "blocked "+staging)

		f.receiver.respondWith(nil)

		require.Equal(t, []string{"blocked " + prod, "blocked " + staging}, f.attempt(2))
		require.Zero(t, f.readHealth().DroppedAt)
	})
}

func TestRejected_AMessageIsDroppedWhenALaterOnePasses(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		f.blockScope(prod)
		f.blockScope(staging)
		f.respondInTurn(400, 400, 400, 204, 400)

		first := slices.Repeat([]string{"blocked " + prod}, 3)
		require.Equal(t, append(first, "blocked "+staging, "blocked "+prod), f.attempt(6))
		require.Contains(t, f.readHealth().DropReason, "status 400")
		require.Zero(t, f.readHealth().Lag)
	})
}

func TestRejected_AReceiverThatRecoversInBetweenGetsBoth(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		f.blockScope(prod)
		f.blockScope(staging)
		f.respondInTurn(400, 400, 400)

		require.Equal(t, []string{"blocked " + staging, "blocked " + prod}, f.attempt(6)[3:])
		require.Zero(t, f.readHealth().DroppedAt)
	})
}

func TestRejected_TwoUndeliverableMessagesHoldUpNoThird(t *testing.T) {
	runOnBothStores(t, func(t *testing.T, f *fixture) {
		const third = "acme/environment:third"
		f.blockScope(prod)
		f.blockScope(staging)
		f.blockScope(third)
		f.respondInTurn(400, 400, 400, 400, 400, 204, 400, 400)

		require.Equal(t, []string{"blocked " + third, "blocked " + prod, "blocked " + staging}, f.attempt(8)[5:])
		require.EqualValues(t, 2, f.Sum("forgeyard_webhook_messages_total", "result", resultDropped))
	})
}
