package sitemodel

import "fmt"

// describeMove returns the text of a move that is about to be made.
func (m *model) describeMove(w *world, v move) string {
	if v.kind == arrives {
		about := m.messages.values[w.net[v.other].message]
		what := map[bool]string{false: "question", true: "answer"}[about.answers]
		return fmt.Sprintf("the %s of %s arrives at %s", what, names[about.from], names[about.to])
	}
	texts := map[kind][2]string{
		timePasses:        {"time passes%.0[1]s"},
		stops:             {"%[1]s stops"},
		starts:            {"%[1]s starts"},
		backedUp:          {"%[1]s is backed up"},
		restored:          {"%[1]s is restored without a newer memory", "%[1]s is restored with its memory"},
		exchangesMessages: {"%[1]s asks %[2]s and is answered"},
		sendsQuestion:     {"%[1]s writes to %[2]s", "%[1]s writes a file for %[2]s"},
		stopsWaiting:      {"%[1]s stops waiting for the other sites"},
		greets:            {"%[1]s greets east"},
		releases:          {"the holder of %[1]s in %[3]s gives back"},
		givesUp:           {"%[1]s gives up waiting in %[3]s"},
		evicts:            {"%[1]s ends its leases in %[3]s"},
		empties:           {"%[1]s finds %[3]s empty"},
		continues:         {"%[1]s continues the handover of %[3]s", "%[1]s continues the handover of %[3]s, and grants after its look"},
		namesStandby:      {"%[1]s names %[2]s the standby of %[3]s"},
		dismissesStandby:  {"%[1]s wants no standby for %[3]s"},
		beginsHandover:    {"%[1]s begins to hand %[3]s over to %[2]s"},
		cancels:           {"%[1]s cancels the handover of %[3]s"},
		takesOver:         {"%[1]s takes %[3]s over from %[2]s", "%[1]s takes %[3]s over from %[2]s, which is destroyed"},
	}
	if m.restoresSnapshot() {
		texts[restored] = [2]string{"%[1]s is put back to the snapshot, much later", "%[1]s is put back to the snapshot at once"}
	}
	return fmt.Sprintf(texts[v.kind][bitIf(v.flag, 0)], names[v.site], names[v.other], patterns[v.domain])
}
