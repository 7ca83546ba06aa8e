package sites

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/shared/domain"
	"github.com/forgeyard/concurrency/shared/reservation"
)

// maxLowered bounds the lowered ordinals in the copy of a domain. Others stay at their higher value.
const maxLowered = 10_000

// buildCopyRequest asks for the changes in the domains that this site may get from the receiver of m.
func (s *Service) buildCopyRequest(ctx context.Context, r domaincache.Records, m domain.Message, limit int) (*copyRequest, error) {
	if s.replication == nil {
		return nil, nil
	}
	out := &copyRequest{Limit: limit}
	for i, row := range r.State.Rows {
		mayGain := m.Domains[i].Wish != domain.Keep && (row.Site == m.To || row.Unfetched)
		if mayGain || row.Site == m.To && row.Standby == m.From {
			out.Domains = append(out.Domains, copyCursor{Pattern: row.Pattern})
		}
	}
	if len(out.Domains) == 0 {
		return out, nil
	}
	all, err := s.readCopies(ctx)
	for i := range out.Domains {
		cursor, c := &out.Domains[i], all.of(out.Domains[i].Pattern)
		if cursor.Version = c.Version; c.From == m.To && c.OurHistory == historyID(r.Standing) {
			cursor.Position, cursor.History, cursor.Digest = c.Position, c.TheirHistory, c.Digest
		}
	}
	return out, err
}

// storeUpdates adds the updates of an answer to the copies. behind says that a copy needs another one.
func (s *Service) storeUpdates(ctx context.Context, t transfer, all copies, a Letter) (_ copies, behind bool, err error) {
	updates := t.selectUpdates(all, a)
	for _, u := range updates {
		commands, err := t.incoming(u.Pattern).updateCommands(u)
		if err == nil {
			err = s.runCommands(ctx, commands)
		}
		if err != nil {
			return all, false, fmt.Errorf("copy the ordinals and keys of %s: %w", u.Pattern, err)
		}
		behind = behind || u.More
	}
	r := copyReceipt{transfer: t, answer: a, version: s.replica.NewID(), history: historyID(s.cache.Last().Standing)}
	if slices.ContainsFunc(updates, func(u copyUpdate) bool { return u.Snapshot != nil }) {
		if r.alive, err = s.listLiveFreezesAndDrains(ctx, untilEndIsStored()); err != nil {
			return all, false, err
		}
	}
	all, err = s.updateCopies(ctx, all, func(all copies) bool {
		changed := all.setPeerCopies(a.From, true)
		for _, u := range updates {
			if c := all.of(u.Pattern); c.Version == u.Version { // another replica may have been faster
				all.put(t.after, u.Pattern, r.applyUpdate(c, u))
				changed = true
			}
		}
		return changed
	})
	return all, behind, err
}

// selectUpdates returns the updates that continue a copy, and that come from the owner or cede the domain.
func (t transfer) selectUpdates(all copies, a Letter) (out []copyUpdate) {
	serves := map[domain.Pattern]bool{}
	for _, d := range a.Domains {
		serves[d.Pattern] = d.Serves
	}
	for _, u := range a.Copy.Domains {
		row, _ := t.before.Row(u.Pattern)
		_, gained := t.gains[u.Pattern]
		if c := all.of(u.Pattern); c.Version == u.Version && c.Final != row.Nonce && (gained || serves[u.Pattern] && row.Site == a.From) {
			out = append(out, u)
		}
	}
	return out
}

// copyReceipt is an answer with what this site knew when it arrived.
type copyReceipt struct {
	transfer
	answer           Letter
	version, history string
	alive            []reservation.Reservation // the freezes and drains of this site
}

// applyUpdate returns c after an update whose ordinals and keys are stored.
func (r copyReceipt) applyUpdate(c domainCopy, u copyUpdate) domainCopy {
	from, response := r.answer.From, r.answer.Copy
	sameSource := c.From == from && c.TheirHistory == response.History
	if c.From != from {
		c = domainCopy{Snapshot: snapshot{Lifted: c.Snapshot.Lifted}, Lowered: c.Lowered}
	}
	c.From, c.Version, c.Position, c.TheirHistory, c.OurHistory = from, r.version, u.Position, response.History, r.history
	c.Lowered = mergeLowered(c.Lowered, u.Ordinals)
	if u.Snapshot != nil {
		lifted := slices.Concat(c.Snapshot.Lifted, u.Snapshot.Lifted)
		if sameSource { // it has had these, so one that it no longer lists was lifted
			lifted = append(lifted, c.Snapshot.Closings...)
		}
		c.Snapshot, c.Digest, c.OwnedAt = *u.Snapshot, u.Digest, 0
		c.Snapshot.Lifted = r.selectLiveCopies(u.Pattern, lifted, u.Snapshot.Closings)
	}
	if u.Digest != "" {
		c.Until = response.AskedAt
	}
	// A site that was restored may gain a domain without a handover. Its own state is enough then.
	if d, gained := r.gains[u.Pattern]; gained && (u.Digest != "" || !u.More && !d.Unfetched) {
		c.Final = d.Nonce
	}
	return c
}

func mergeLowered(before map[string]uint64, ordinals []ordinalUpdate) map[string]uint64 {
	out := map[string]uint64{}
	maps.Copy(out, before)
	for _, o := range ordinals {
		if _, known := out[o.Scope]; known || o.Lowered && len(out) < maxLowered {
			out[o.Scope] = o.Ordinal
		}
	}
	return out
}

// selectLiveCopies returns the freezes and drains of this site that are among lifted, and not among listed.
func (r copyReceipt) selectLiveCopies(p domain.Pattern, lifted, listed []reservation.Reservation) []reservation.Reservation {
	ended, alive := fingerprintsOf(freezesAndDrainsIn(r.after, p, lifted)), fingerprintsOf(freezesAndDrainsIn(r.after, p, listed))
	return slices.DeleteFunc(freezesAndDrainsIn(r.after, p, r.alive), func(own reservation.Reservation) bool {
		return !ended[reservationFingerprint(own)] || alive[reservationFingerprint(own)]
	})
}
