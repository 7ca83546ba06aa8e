package domain

// Counts reports whether an entry of an answer is for the question that is open (S6).
func (s State) Counts(d Entry) bool {
	r, ok := s.Row(d.Pattern)
	return ok && d.Nonce != "" && d.Nonce == r.Nonce
}

// Gains reports whether an entry of an answer makes this site the owner of another site's domain.
func (s State) Gains(from string, d Entry) bool {
	r, _ := s.Row(d.Pattern)
	return s.Counts(d) && r.Site == from && d.Site == s.Site && d.Generation > r.Generation
}

// Learn takes an answer over. What it says about a question that is not open is only news.
func (s State) Learn(f Facts, a Message) (Change, error) {
	if err := s.accepts(a, true); err != nil {
		return Change{}, err
	}
	e := s.edit(f)
	e.receive(a)
	for _, d := range a.Domains {
		if s.Counts(d) {
			e.learn(a.From, d)
		} else {
			e.hear(a.From, d)
		}
	}
	return e.done(), nil
}

func (e *edit) learn(from string, d Entry) {
	r, _ := e.Row(d.Pattern)
	partner := r.Partner(e.Site) == from
	switch {
	case d.Site == from, d.Site != e.Site && (e.outranks(from, r, d) || partner && d.Generation >= r.Generation):
		e.yield(r.heard(from), d.Claim)
	case partner && d.Site == e.Site && d.Generation > r.Generation:
		e.own(from, r, d.Claim)
	case !partner:
		if r.alone(e.Site) && d.Site == e.Site && d.Generation > r.Generation {
			r.Generation = d.Generation + 1 // it has forgotten generations that it has used
		}
		e.write(e.settled(r.heard(from)))
	}
}

// own writes what the partner has ceded.
func (e *edit) own(from string, r Row, c Claim) {
	switch {
	case r.Site != e.Site:
		e.note(Gained, r.Pattern, "", "from site %s, with generation %d", from, c.Generation)
	case r.Unconfirmed:
		e.note(Confirmed, r.Pattern, "", "by site %s, with generation %d", from, c.Generation)
	}
	if r.Site == e.Site && c.Standby == "" {
		e.note(StandbyLetGo, r.Pattern, "", "site %s", from)
	}
	if r.Site == e.Site && !r.Restored.Has(from) { // then it knows best who has looked
		c.Unseen, c.UnseenKeys, c.Last = r.Unseen, r.UnseenKeys, r.Last
	}
	r.Claim, r.Unconfirmed, r.Unfetched, r.LetGo = c, false, false, r.LetGo && c.Standby != ""
	e.write(e.settled(r.heard(from)))
}

// settled returns r with leases that are renewed again, if the site serves the domain.
func (e *edit) settled(r Row) Row {
	if r.Serves(e.Site) {
		return r.staying()
	}
	return r
}
