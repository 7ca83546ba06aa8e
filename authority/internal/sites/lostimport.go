package sites

import (
	"context"
	"slices"

	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/reservation"
)

// listConfirmedAfterRestore returns the domains that this site still owns after a data loss, according
// to the answer that it has just got.
func (t transfer) listConfirmedAfterRestore() (confirmed []domain.Pattern) {
	site := t.after.Site
	for _, row := range t.before.Rows {
		wasWaiting := row.Site == site && row.Restored.Has(t.from)
		if !wasWaiting {
			continue
		}
		next, _ := t.after.Row(row.Pattern)
		isWaiting := next.Restored.Has(t.from) || next.Unconfirmed
		if next.Site == site && !isWaiting {
			confirmed = append(confirmed, row.Pattern)
		}
	}
	return confirmed
}

// markLostImports follows a data loss that has undone the import of domains. The replicas have put back
// their ownership, freezes and drains, but not the mark on each copy. Without that mark this site could not
// tell the former owner which of them it has lifted, and they would apply again on the way back.
//
// Nothing is imported, because a copy is as old as the restored database. The mark covers only what
// is in force here.
func (s *Service) markLostImports(ctx context.Context, t transfer, patterns []domain.Pattern) error {
	if len(patterns) == 0 {
		return nil
	}
	all, err := s.readCopies(ctx)
	if err != nil {
		return err
	}
	alive, err := s.listLiveFreezesAndDrains(ctx, untilEndIsStored())
	if err != nil {
		return err
	}
	for _, p := range patterns {
		c := all.of(p).restrictTo(t.after, p)
		if c.isImported() || c.From != t.from {
			continue
		}
		inForce := fingerprintsOf(freezesAndDrainsIn(t.after, p, alive))
		c.Snapshot.Closings = slices.DeleteFunc(c.Snapshot.Closings, func(r reservation.Reservation) bool {
			return !inForce[reservationFingerprint(r)]
		})
		if len(c.Snapshot.Closings) == 0 {
			continue
		}
		all, err = s.markImported(ctx, t, all, p, c)
		if err != nil {
			return err
		}
	}
	return nil
}
