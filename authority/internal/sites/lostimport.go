package sites

import (
	"context"
	"slices"

	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/reservation"
)

// listConfirmedAfterRestore returns the domains that this site still owns after a data loss, according
// to the answer that it has just got.
func (t transfer) listConfirmedAfterRestore(after domain.State) (confirmed []domain.Pattern) {
	for _, row := range t.before.Rows {
		next, _ := after.Row(row.Pattern)
		isOwner := row.Site == after.Site && next.Site == after.Site
		wasWaiting := row.Restored.Has(t.from)
		isWaiting := next.Restored.Has(t.from) || next.Unconfirmed
		if isOwner && wasWaiting && !isWaiting {
			confirmed = append(confirmed, row.Pattern)
		}
	}
	return confirmed
}

// markLostImport follows a data loss that has undone the import of a domain. The replicas have put back
// its ownership, freezes and drains, but not the mark on the copy. Without that mark this site could not
// tell the former owner which of them it has lifted, and they would apply again on the way back.
//
// Nothing is imported, because the copy is as old as the restored database. The mark covers only what
// is in force here.
func (s *Service) markLostImport(ctx context.Context, t transfer, p domain.Pattern) error {
	all, err := s.readCopies(ctx)
	if err != nil {
		return err
	}
	c := all.of(p).restrictTo(t.after, p)
	if c.isImported() || c.From != t.from {
		return nil
	}
	alive, err := s.listLiveFreezesAndDrains(ctx, untilEndIsStored())
	if err != nil {
		return err
	}
	inForce := fingerprintsOf(freezesAndDrainsIn(t.after, p, alive))
	c.Snapshot.Closings = slices.DeleteFunc(c.Snapshot.Closings, func(r reservation.Reservation) bool {
		return !inForce[reservationFingerprint(r)]
	})
	if len(c.Snapshot.Closings) == 0 {
		return nil
	}
	_, err = s.markImported(ctx, t, all, p, c)
	return err
}
