package node

import "slices"

// tickets keeps the holds of a frozen caller over a restart of the sidecar.
//
// A process that lives and does not attach again is either frozen, or has given up its hold while no sidecar ran.
// Only the caller knows which. With a ticket it promises to report the second case, by ReturnTicket.
type tickets struct {
	*Node
	byID map[ticketID]*request
}

// ticketID includes the user, so that nobody returns the ticket of another user.
type ticketID struct {
	uid  uint32
	name string
}

// trackRequest takes the ticket from an earlier request that has it. A caller repeats its request only if it has
// never heard of the grant, so it would wait for its own hold.
func (n *tickets) trackRequest(r *request) {
	id := ticketID{r.UID, r.Ticket}
	if r.Ticket == "" || n.byID[id] == r {
		return
	}
	n.returnTicket(id)
	n.byID[id] = r
}

func (n *tickets) untrackRequest(r *request) { delete(n.byID, ticketID{r.UID, r.Ticket}) }

// returnTicket ends nothing by itself. It reports whether a record has changed.
func (n *tickets) returnTicket(id ticketID) (hasWritten bool) {
	r := n.byID[id]
	if r == nil {
		return false
	}
	n.untrackRequest(r)
	r.Ticket = ""
	for _, h := range r.holds {
		if h.hasRecordToUpdate() {
			n.records.putHold(h)
			hasWritten = true
		}
	}
	return hasWritten
}

// dropIfReplaced covers a retry by command id, which can come from another caller than the ticket did.
func (n *tickets) dropIfReplaced(r *request, retry Request) {
	if retry.Ticket != r.Ticket {
		n.returnTicket(ticketID{r.UID, r.Ticket})
	}
}

func (n *tickets) handleReturn(e ReturnTicket) {
	if !n.returnTicket(ticketID{e.UID, e.Ticket}) {
		n.work.Answer.Err = ErrNoHold
		return
	}
	n.work.Write.Sync = true // the caller stops its retries after the response
}

// awaitsCaller reports whether r is kept for a caller that has not attached since the restart. A supervisor does
// not act itself, so only its workers count.
func (n *tickets) awaitsCaller(r *request) bool {
	if r.Ticket == "" || !r.isCallerAlive {
		return false
	}
	if !r.Binding.Stream || r.Binding.Supervised {
		return false
	}
	isHeld := func(h *hold) bool { return h.stage.isHeld() }
	return slices.ContainsFunc(r.holds, isHeld) && n.clients.outlastsSilence(r)
}
