package agenda

import "time"

// Actor is a process or a machine. It can stand still, and it can die.
type Actor struct {
	agenda *Agenda
	host   *Actor
	until  time.Duration
	dead   bool
}

// NewActor returns an actor that runs.
func (a *Agenda) NewActor() *Actor { return &Actor{agenda: a} }

// Spawn returns an actor that is paused and dies with its host, too.
func (a *Actor) Spawn() *Actor { return &Actor{agenda: a.agenda, host: a} }

// After plans do. It is put off while the actor is paused, and dropped if the actor dies.
func (a *Actor) After(d time.Duration, do func()) { a.agenda.schedule(d, a, do) }

// StandStill stops the actor for at least d.
func (a *Actor) StandStill(d time.Duration) { a.until = max(a.until, a.agenda.now+d) }

// Still returns for how much longer the actor is paused.
func (a *Actor) Still() time.Duration {
	if a == nil {
		return 0
	}
	return max(a.until-a.agenda.now, a.host.Still())
}

// Die ends the actor.
func (a *Actor) Die() { a.dead = true }

// Dead reports whether the actor or its host has ended.
func (a *Actor) Dead() bool { return a != nil && (a.dead || a.host.Dead()) }
