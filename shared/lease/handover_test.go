package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

func TestASlowReplicaUnpacksNothingOnceTheQuestionIsClosed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		owner, nonce string
		stored       bool
	}{{"east", "asked", true}, {"east", "asked anew", false}, {"west", "asked", false}} {
		row := domain.Row{Pattern: "acme/*", Site: c.owner, Nonce: c.nonce}
		f := lease.Facts{Domains: domain.State{Site: "west", Rows: []domain.Row{row}}.Index()}
		ch, a := lease.Unpack(f, lease.Case{}, lease.HandoverState{Domain: "acme/*", Nonce: "asked", From: "east", Ordinal: new(uint64(7))})
		require.Equal(t, c.stored, a.Code == lease.Done, "%+v", c)
		require.Equal(t, c.stored, ch.Scope != nil, "%+v", c)
	}
}

func TestS10_TheReportsAfterACutOpenNoScopeThatATakeOverMayHaveClosed(t *testing.T) {
	t.Parallel()
	const takenOver = 7
	for unseen, want := range map[epoch.Generation]lease.Code{0: lease.Done, takenOver: lease.Busy} {
		row := domain.Row{Pattern: domain.Rest, Site: "west", Generation: takenOver, Unseen: unseen}
		f := lease.Facts{Domains: domain.State{Site: "west", Rows: []domain.Row{row}}.Index()}
		rec := lease.Record{State: lease.Blocked, Forgotten: true, Epoch: takenOver<<epoch.CounterBits + 1} // of a reconciler
		_, a := lease.ReopenAfterDataLoss(f, lease.Policy{}, lease.Case{Scope: rec}, rec)
		require.Equal(t, want, a.Code, a.Detail)
	}
}

func TestUnpack_ExpiresAFreezeOnlyByATrustedClock(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	freeze := reservation.Reservation{ID: "f", Kind: reservation.Freeze, On: "acme/*", State: reservation.Active, ExpiresAt: now.Add(-time.Hour)}
	row := domain.Row{Pattern: "acme/*", Site: "east", Nonce: "asked"}
	for isTrusted, want := range map[bool]reservation.State{true: reservation.Expired, false: reservation.Active} {
		f := lease.Facts{Now: now, MaxTTL: time.Minute, Pause: lease.Pause{ClockTrusted: isTrusted}}
		f.Domains = domain.State{Site: "west", Rows: []domain.Row{row}}.Index()

		ch, _ := lease.Unpack(f, lease.Case{}, lease.HandoverState{Domain: "acme/*", Nonce: "asked", From: "east", Add: []reservation.Reservation{freeze}})

		require.Len(t, ch.Reservations, 1)
		require.Equal(t, want, ch.Reservations[0].State)
	}
}

func TestUnpack_LowersAnOrdinalOnlyIfItMay(t *testing.T) {
	t.Parallel()
	row := domain.Row{Pattern: "acme/*", Site: "east", Nonce: "asked"}
	f := lease.Facts{Domains: domain.State{Site: "west", Rows: []domain.Row{row}}.Index()}
	for _, raiseOnly := range []bool{false, true} {
		handoverState := lease.HandoverState{Domain: "acme/*", Nonce: "asked", From: "east", Ordinal: new(uint64(7)), RaiseOnly: raiseOnly}
		ch, _ := lease.Unpack(f, lease.Case{Scope: lease.Record{Epoch: 5, Ordinal: 9}}, handoverState)
		require.Equal(t, raiseOnly, ch.Scope == nil)
	}
}

func TestUnpack_TakesALoweredOrdinalForNoSuccessOfTheHolder(t *testing.T) {
	t.Parallel()
	row := domain.Row{Pattern: "acme/*", Site: "east", Nonce: "asked"}
	f := lease.Facts{Domains: domain.State{Site: "west", Rows: []domain.Row{row}}.Index()}
	holder := lease.Lease{Epoch: 5, Ordinal: 8, State: lease.Live}
	c := lease.Case{Scope: lease.Record{Epoch: holder.Epoch, Ordinal: 9}, Leases: []lease.Lease{holder}}
	ch, _ := lease.Unpack(f, c, lease.HandoverState{Domain: "acme/*", Nonce: "asked", From: "east", Ordinal: new(uint64(7))})
	require.Less(t, ch.Scope.OrdinalState().Epoch, holder.Epoch)
}
