package site

import (
	"cmp"
	"fmt"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/shared/domain"
)

// logDomainChanges writes down the rows that change.
func (s *Site) logDomainChanges(next domain.State) {
	if s.notes.Detail == agenda.Nothing {
		return
	}
	for _, r := range next.Rows {
		if was, _ := s.stored.Row(r.Pattern); describeRow(was) != describeRow(r) {
			s.notes.Say("%s stores %s", s.Name, describeRow(r))
		}
	}
}

func describeRow(r domain.Row) string {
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
