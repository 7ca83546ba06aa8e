package site

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/scope"
)

// dump is a copy of the database.
type dump struct {
	memory.Snapshot
	takenAt time.Duration // up to when it has the history
	at      time.Duration // when it was made, or last put back

	lacksJoin    bool // it is from before the join, or a failover had lost the join
	disks        []disk
	changedAt    time.Duration // of the first later change that the other site records; zero: there is none
	changeSerial uint64        // of that change
}

// heardWithin is how long the other site takes to hear of a change while the link is up.
const heardWithin = 10 * time.Second

func (s *Site) takeDump() {
	d := &dump{Snapshot: s.database.Snapshot(), takenAt: s.storedUntil(), at: s.agenda.Now()}
	d.lacksJoin = s.LacksJoin()
	for _, r := range s.replicas {
		d.disks = append(d.disks, r.disk.clone())
	}
	s.database.dump = d
}

// restoreMachines ends every replica, and puts its disk back. It reports false, and does nothing, unless
// the other site can know better.
func (s *Site) restoreMachines() bool {
	d := s.database.dump
	if d.changedAt == 0 || s.agenda.Now() < d.changedAt+heardWithin || !s.hasOtherSiteHeard(d.changeSerial) {
		return false
	}
	s.notes.Count(MachineRestore)
	for i, r := range s.replicas {
		r.disk = new(d.disks[i].clone()) // the dead process may still write the old one
		r.crash(0)
	}
	d.changedAt = 0
	return true
}

// hasOtherSiteHeard reports whether the other site has stored a change of this one. It may have been down since.
func (s *Site) hasOtherSiteHeard(serial uint64) bool {
	peer, _ := s.other.stored.Peer(s.Name)
	return peer.Heard.Serial() >= serial
}

func (s *Site) restoreDump(v story.Restore) {
	db := &s.database
	if db.dump == nil || v.Machines && !s.restoreMachines() {
		return
	}
	v.Forget = v.Forget && !db.dump.lacksJoin // S9 is not guaranteed if nothing records the join
	how := s.chooseRestoreMethod(v)
	s.notes.Struck(v)
	s.restoreSnapshot(db.dump.Snapshot, how, db.dump.takenAt)
	db.dump.at = s.agenda.Now()
	if v.MaxTTL == 0 && !v.Forget && !v.Unmarked {
		return
	}
	s.timing.MaxTTL = cmp.Or(v.MaxTTL, s.timing.MaxTTL)
	for _, r := range s.replicas {
		r.crash(0)
		if v.Unmarked {
			r.disk = &disk{domains: r.disk.domains}
		}
	}
	if v.Forget {
		s.loseDomainMarkers()
	}
}

// dropStaleDomainMarkers starts each replica without its domain marker if that has missed that one
// of them got a standby. S9 is not guaranteed if the site believes such a marker.
func (s *Site) dropStaleDomainMarkers() {
	alone := func(r domain.Row) bool { return r.Site == s.Name && r.Standby == "" }
	for _, r := range s.replicas {
		marker := must(r.disk.domains.Load())
		if slices.ContainsFunc(s.stored.Rows, func(row domain.Row) bool { return !alone(row) && alone(marker.Covering(row.Pattern)) }) {
			r.crash(0)
			r.disk.domains = &inmemory.DomainMarker{}
		}
	}
}

// loseDomainMarkers loses the restore marker of the domains.
func (s *Site) loseDomainMarkers() {
	s.notes.Count(ForgetfulRestore)
	for _, r := range s.replicas {
		r.disk.domains = &inmemory.DomainMarker{} // a call of the dead process may still write the old one
	}
	if s.other != nil {
		s.loseRecords()
		s.other.loseRecords()
	}
}

// loseRecords tells the judge of the generations and take-overs of this site that no database and no
// restore marker has any more.
func (s *Site) loseRecords() {
	own := must(s.database.reader.ReadSites(context.Background())).Generation
	for _, sc := range s.scopes {
		rows, known := s.listRowsAtBothSites(sc), epoch.Generation(0)
		for _, r := range rows {
			known = max(known, r.Generation)
		}
		if r := rows[0]; r.Site == s.Name && r.Standby == "" { // it rises above that of the authority
			known = max(known, own)
		}
		s.Judge.Unrecorded(sc, known+1)
		for _, t := range s.taken {
			if s.isTakeoverLost(t, sc) {
				s.Judge.Unrecorded(sc, t.Generation)
				s.Judge.TakeOverLost(sc)
			}
		}
	}
}

// loseUnanswered tells the judge of a take-over that a restore has taken back between its commit and
// its answer. Nothing can have followed from it.
func (s *Site) loseUnanswered() {
	for _, t := range s.taken {
		for _, sc := range t.scopes {
			if !t.answered && s.isTakeoverLost(t, sc) {
				s.Judge.TakeOverLost(sc)
			}
		}
	}
}

// isTakeoverLost reports whether nothing records that a scope was taken over.
func (s *Site) isTakeoverLost(t *takeOver, sc scope.Scope) bool {
	has := func(r domain.Row) bool { return r.Last == t.Last || r.Generation > t.Generation }
	return slices.Contains(t.scopes, sc) && !slices.ContainsFunc(s.listRowsAtBothSites(sc), has)
}

func (s *Site) listRowsAtBothSites(sc scope.Scope) []domain.Row {
	return append(s.listRecordedRows(sc), s.other.listRecordedRows(sc)...)
}

// listRecordedRows returns the domain of a scope as the database has it, and then as each restore marker has it.
func (s *Site) listRecordedRows(sc scope.Scope) []domain.Row {
	rows := []domain.Row{s.stored.Covering(domain.Pattern(sc.String()))}
	for _, r := range s.replicas {
		rows = append(rows, must(r.disk.domains.Load()).Covering(domain.Pattern(sc.String())))
	}
	return rows
}

// chooseRestoreMethod chooses the restore that is hardest to notice. A copy of the files need not be noticed unless
// every replica has committed since (DESIGN 5.8).
func (s *Site) chooseRestoreMethod(v story.Restore) memory.Method {
	switch {
	case v.Machines:
		return memory.FileCopy
	case v.Failover && s.lossless: // the declaration is true
		return memory.Dump
	case v.Failover:
		return memory.Failover
	case slices.ContainsFunc(s.replicas, func(r *Replica) bool { return r.renewedAt <= s.database.dump.at }):
		return memory.Dump
	}
	return memory.FileCopy
}
