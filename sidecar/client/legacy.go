package client

import (
	"strings"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/refusal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// causeOfEvent returns the cause of an event. A sidecar of 0.3 or earlier has that of a refusal only
// in the detail, and an authority of 0.3 or earlier calls its own pauses group-busy.
func causeOfEvent(m *pb.HoldEvent) string {
	isGroupBusy := m.GetReason() == string(ownership.GroupBusy)
	if isGroupBusy && m.GetHolder() != nil { // a pause names no holder, and a user has chosen this one's name
		return string(lease.GroupBusy)
	}
	if isGroupBusy {
		return string(causeOfBusyDetail(m.GetDetail(), lease.GroupBusy))
	}
	if m.GetCause() != "" || m.GetState() != string(ownership.Unowned) {
		return m.GetCause()
	}
	if strings.HasPrefix(m.GetDetail(), "the scope is busy") {
		return string(causeOfBusyDetail(m.GetDetail(), refusal.Busy))
	}
	word, _, _ := strings.Cut(m.GetDetail(), ": ")
	switch lease.Reason(word) {
	case lease.Reason(m.GetReason()), lease.ScopeQuarantined, lease.ScopeFrozen, lease.ScopeDrained, lease.ScopeReserved, lease.ReservationNotDue,
		lease.ForeignTenant, lease.NotAllowed, lease.QuotaExceeded, lease.RateLimited:
		return word
	}
	return ""
}

// causeOfBusyDetail recognizes the pauses of the authority by the texts that they have in 0.3.
func causeOfBusyDetail(detail string, otherwise lease.Reason) lease.Reason {
	for _, pause := range []struct {
		phrase string
		cause  lease.Reason
	}{
		{" came back and ", lease.SiteWaits},
		{" over, and holders of the other site may act ", lease.SiteWaits},
		{" is ending its former leases in ", lease.SiteWaits},
		{"does not know yet whether its site was down", lease.SiteWaits},
		{"the ttl and lock delay of the session are ", lease.SiteWaits},
		{" is being handed over to site ", lease.Handover},
		{"a planned switchover of the database ", lease.Switchover},
		{"the database may have lost data", lease.HistoryCut},
	} {
		if strings.Contains(detail, pause.phrase) {
			return pause.cause
		}
	}
	return otherwise
}

// detailNamesReason reports whether the detail begins with the reason. Every sidecar writes it so for
// callers of 0.3 and earlier, which have no cause.
func (e *RefusedError) detailNamesReason() bool {
	return strings.HasPrefix(e.Detail, e.Reason+": ")
}
