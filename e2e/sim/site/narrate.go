package site

import (
	"cmp"
	"fmt"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/shared/domain"
)

// narrate writes down the rows that change.
func (s *Site) narrate(next domain.State) {
	if s.notes.Detail == agenda.Nothing {
		return
	}
	for _, r := range next.Rows {
		if was, _ := s.stored.Row(r.Pattern); describe(was) != describe(r) {
			s.notes.Say("%s stores %s", s.Name, describe(r))
		}
	}
}

func describe(r domain.Row) string {
	text := fmt.Sprintf("%s: of %s, standby %s, generation %d", r.Pattern, r.Site, cmp.Or(r.Standby, "none"), r.Generation)
	for _, flag := range []struct {
		set  bool
		name string
	}{
		{r.Unconfirmed, "unconfirmed"}, {r.Restored != "", "restored"}, {r.Blind, "blind"}, {r.Offered, "offered"},
		{r.Exit != domain.NoExit, "exit " + string(r.Exit)}, {r.Pause.For > 0, "pausing"}, {r.Unseen != 0, "unseen"},
		{r.Handover.To != "", "handing over"}, {r.Handover.Sealed, "sealed"}, {r.LetGo, "letting go"}, {r.Unfetched, "unfetched"},
	} {
		if flag.set {
			text += ", " + flag.name
		}
	}
	return text
}
