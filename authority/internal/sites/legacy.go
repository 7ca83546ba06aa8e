package sites

import (
	"context"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/domain"
)

// needsCopyNote ends the reason of a handover whose state does not fit into a Luggage.
// Caller 0.2: a replica that keeps no copies is refused such a domain, because it would lose its keys.
const needsCopyNote = " (with keys or ordinals that older releases cannot carry)"

func needsCopy(d domain.Entry) bool {
	return d.Unfetched && strings.HasSuffix(d.Last.Why, needsCopyNote)
}

// addNeedsCopyNote adds the note to a change that commits the handover of p, if that is needed.
func (s *Service) addNeedsCopyNote(ctx context.Context, m *domain.Map, ch domain.Change, p domain.Pattern) error {
	i := slices.IndexFunc(ch.State.Rows, func(r domain.Row) bool { return r.Pattern == p && r.Unfetched })
	if i < 0 {
		return nil
	}
	move := &ch.State.Rows[i].Last
	for strings.HasSuffix(move.Why, needsCopyNote) { // the operator has copied the reason of an earlier handover
		move.Why = strings.TrimSuffix(move.Why, needsCopyNote)
	}
	found, err := collectObstacles(ctx, m, p, s.keptKeyObstacles, s.handoverStateSizeObstacles)
	if len(found) > 0 {
		move.Why += needsCopyNote
	}
	return err
}
