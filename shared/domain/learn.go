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
		if !s.Counts(d) {
			e.hear(a.From, d)
			continue
		}
		e.learn(a.From, d)
		if err := e.resume(d.Pattern); err != nil {
			return Change{}, err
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
	case d.Site == e.Site && d.Standby != from && d.Standby != "":
		e.write(e.referred(from, r, d))
	case (partner || r.forgot(e.Site, d)) && d.Site == e.Site && d.Generation > r.Generation:
		e.own(from, r, d.Claim)
	case !partner:
		if r.alone(e.Site) && d.Site == e.Site && d.Generation > r.Generation {
			r.Generation = d.Generation + 1 // it has forgotten generations that it has used
		}
		e.write(r.heard(from))
	}
}

// forgot reports whether the owner has lost, in a restore, that the site which answers became its standby.
func (r Row) forgot(site string, d Entry) bool {
	return r.Site == site && r.Blind && r.Unconfirmed && d.Standby != "" && !d.Restored
}

// referred returns r after the answer that the domain is this site's, with a third site as its standby.
// Only that one can confirm it.
func (e *edit) referred(from string, r Row, d Entry) Row {
	switch {
	case d.Generation <= r.Generation || r.Serves(e.Site):
	case r.Site == e.Site || r.Blind:
		r.Claim, r.Unconfirmed = d.Claim, true
	default:
		r.Site, r.Standby = d.Standby, ""
	}
	return r.heard(from)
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
	// An owner knows best who has looked. After a restore it still knows of a take-over that the other site has missed.
	if r.Site == e.Site && (!r.Restored.Has(from) || r.missedBy(c)) {
		c.Unseen, c.UnseenKeys, c.Last = r.Unseen, r.UnseenKeys, r.Last
	}
	r.Claim, r.Unconfirmed, r.Unfetched, r.LetGo = c, false, false, r.LetGo && c.Standby != ""
	e.write(r.heard(from))
}

// resume lets the site grant and renew in a domain that an answer has made it serve.
func (e *edit) resume(p Pattern) (err error) {
	was, _ := e.before.Row(p)
	if r, _ := e.Row(p); r.Serves(e.Site) && !was.Serves(e.Site) {
		r.Generation, err = e.risen(r)
		e.put(r.staying())
	}
	return err
}

// missedBy reports whether another site's claim knows nothing of the take-over that keeps r closed.
func (r Row) missedBy(c Claim) bool {
	return (r.Unseen != 0 || r.UnseenKeys) && r.Last != c.Last && r.Unseen >= c.Unseen
}
