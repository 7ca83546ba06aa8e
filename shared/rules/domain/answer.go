package domain

// Answer handles the request of another site (S5). The response may be sent only after the change
// is stored.
func (s State) Answer(f Facts, q Message) (Change, Message, error) {
	if err := s.checkMessage(q, false); err != nil {
		return Change{}, Message{}, err
	}
	e := s.beginEdit(f)
	if !e.recordHistories(q) {
		q.Domains = nil // the response still tells what this site has heard
	}
	e.recordPeerAndNewDomains(q)
	e.raiseGenerationsAboveJoiner(q)
	nonces, waits := map[Pattern]string{}, map[Pattern]string{}
	for _, d := range q.Domains {
		e.mergePeerClaim(q.From, d)
		if d.Request == NoRequest {
			continue
		}
		if why := e.decideDomainRequest(q, d); why != "" {
			waits[d.Pattern] = why
		} else {
			nonces[d.Pattern] = d.Nonce
		}
	}
	ch := e.toChange()
	a := ch.State.buildMessage(f, q.From)
	a.Answers = true
	for i, d := range a.Domains {
		a.Domains[i].Nonce, a.Domains[i].Waits = nonces[d.Pattern], waits[d.Pattern]
	}
	return ch, a, nil
}

// decideDomainRequest updates the row so that it is the response to the request for one domain, or
// says why there is none yet.
func (e *stateEdit) decideDomainRequest(q Message, d Entry) (waits string) {
	r, _ := e.Row(d.Pattern)
	question := q.From + " " + string(d.Request) + " " + d.Nonce
	switch {
	case r.Site == e.Site && !r.Serves(e.Site):
		return e.describeMissingResponse(r)
	case r.Answered == question:
		return ""
	case r.Site == e.Site:
		if r.Standby == q.From || r.Standby == "" {
			r.Generation = max(r.Generation, d.Generation) // it may have given this site one that got lost
		}
		e.putRow(r)
	case r.Site != q.From || (d.Site != q.From && d.Site != e.Site): // a third site owns it
	case r.Standby != e.Site && r.Standby != "": // only that one can cede it
	default:
		waits = e.cedeToRequester(q, r, d)
		if waits != "" {
			return waits
		}
	}
	r, _ = e.Row(d.Pattern)
	r = e.markToAskRestoredOwner(q.From, r, d)
	r.Nonce, r.Answered = e.f.Nonce, question // a response to its own request could cross this one (S6)
	e.putRow(r)
	return ""
}

// markToAskRestoredOwner makes a site without a part in the domain send a request of its own, if
// the owner has had a data loss. A message from the lost time may still arrive, and name this site
// as a standby of which the owner knows nothing.
func (e *stateEdit) markToAskRestoredOwner(from string, r Row, d Entry) Row {
	if owner := r.Site == from || d.Site == from; owner && d.Restored && !d.Serves && !r.Involves(e.Site) && !r.Restored.Has(from) {
		r.Restored = joinNames(append(r.Restored.List(), from))
	}
	return r
}

// cedeToRequester writes the generation under which the requester owns the domain, or says why it has to wait.
func (e *stateEdit) cedeToRequester(q Message, r Row, d Entry) (waits string) {
	switch {
	case r.Generation < d.Generation:
		return e.Site + " has just learned that it owns the domain, and confirms that first"
	case r.Exit != ExitDone:
		return e.Site + " still has leases in the domain"
	case r.Pause.For > 0 || e.f.Pausing:
		return e.Site + " waits for holders that it does not know"
	case e.Unheard.without(q.From) != "": // a third site may know of holders that a snapshot has lost (S14)
		return e.describeUnheardSites()
	case d.Site == q.From && d.Standby != e.Site && r.Standby != e.Site:
		return "" // this site has no part in the domain
	case r.Standby != e.Site && d.Generation < r.Generation:
		return "" // it was let go since, and cannot know whether the requester still owns the domain
	}
	now := e.f.Now
	if latest := q.Now.Add(maxClockSkew); latest.Before(now) {
		now = latest
	}
	g, err := r.nextGeneration(0, now)
	if err != nil {
		return err.Error()
	}
	r.Generation = g
	r.Standby = e.Site
	if d.Request == LetGo || d.Standby == "" && d.Site == q.From {
		r.Standby = ""
	}
	e.putRowWithNewNonce(r)
	return ""
}
