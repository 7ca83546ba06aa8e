package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

func TestFreeze_RefusesANameThatIsNotKnown(t *testing.T) {
	t.Parallel()
	valid := policy.Config{Version: 1, Scopes: []string{"acme/environment:*", "acme/device:*", "acme/migration:db"}}
	for _, c := range []struct {
		name, on         string
		isNew, isRefused bool
	}{
		{name: "a used scope", on: "acme/device:used"},
		{name: "a listed scope", on: "acme/migration:db"},
		{name: "a device of the inventory", on: "acme/device:rack-1"},
		{name: "a misspelt device", on: "acme/device:Rack-1", isRefused: true},
		{name: "a pattern that matches nothing yet", on: "acme/environment:eu-*"},
		{name: "a name that only a wildcard allows", on: "acme/environment:prdo", isRefused: true},
		{name: "a new name", on: "acme/environment:next", isNew: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLabWithHook(t, inmemory.Config{Devices: []inmemory.Device{rack1}, Policy: valid})
			l.endLease(l.holdDevice("used", toWork), cleanEnd)
			r := inmemory.ReservationRequest{CommandID: l.at.NewID(), Kind: reservation.Freeze, On: c.on, Why: "sale", For: time.Hour, IsNew: c.isNew}

			_, previewErr := l.at.Operators.PreviewReservation(t.Context(), admin(), r)
			a, _, err := l.at.Operators.CreateReservation(t.Context(), admin(), r)

			if c.isRefused {
				require.ErrorContains(t, previewErr, "--new")
				require.ErrorContains(t, err, "--new")
				return
			}
			require.NoError(t, previewErr)
			require.NoError(t, err)
			require.Equal(t, lease.Done, a.Code, a.Detail)
		})
	}
}
