package ownership

// transition is one cell of the transition table.
type transition func(Machine, Event) (Machine, []Action)

// transitionTable says what each event does in each state. An event that a state does
// not list changes nothing there: late and repeated events are ordinary.
func transitionTable() map[State]map[EventKind]transition {
	return map[State]map[EventKind]transition{
		Unowned: {},
		Acquiring: {
			EvGranted: onGranted, EvConfirmed: onClaimConfirmed, EvBusy: onBusy, EvUndecided: onUndecided, EvRefused: onRefused,
			EvDropped: onDroppedUnclaimed, EvRelease: onRequestAbandoned, EvCallerGone: onRequestAbandoned, EvClock: onClockEventWhileAcquiring, EvBounded: onEndAnnounced,
		},
		Waiting: {
			EvBusy: onBusy, EvRetry: onRetry, EvRefused: onRefused, EvRelease: onRequestAbandoned, EvCallerGone: onRequestAbandoned,
			EvGranted: onGranted, EvUndecided: onUndecided, EvClock: onClockEventWhileAcquiring,
		},
		Owned: {
			EvConfirmed: onConfirmed, EvTick: onTick, EvClock: onClockEvent, EvDropped: onDropped,
			EvBounded: onEndAnnounced, EvSettle: onSettle, EvRelease: onRelease, EvCallerGone: onCallerGone,
		},
		Uncertain: {
			EvConfirmed: onConfirmed, EvTick: onTick, EvClock: onClockEvent, EvDropped: onDropped,
			EvBounded: onEndAnnounced, EvSettle: onSettle, EvRelease: onRelease, EvCallerGone: onCallerGone,
		},
		Reconciling: {},
		Releasing: {
			EvConfirmed: onConfirmedWhileReleasing, EvTick: onTickWhileReleasing, EvReleased: onReleased,
			EvDropped: onDroppedWhileReleasing, EvCallerGone: onCallerGoneWhileReleasing, EvCleaning: onCleaning,
		},
		Lost: {EvReleased: onReleasedAfterLoss},
	}
}

// Step is the transition function. The table is built once for each call: it
// is small, and a package without mutable state is worth the microsecond.
//
// Deprecated: Use node.Node.Step.
func Step(m Machine, e Event) (Machine, []Action) {
	f, ok := transitionTable()[m.Term.State][e.Kind]
	if !ok {
		return m, nil
	}
	return f(m, e)
}

func onGranted(m Machine, e Event) (Machine, []Action) {
	if m.Term.Lease == e.Lease && m.Term.Epoch == e.Epoch {
		return m, nil // the same grant, reported twice
	}
	m.Term.State = Acquiring
	m.Term.Lease = e.Lease
	m.Term.Epoch = e.Epoch
	m.Term.Confirm = e.Confirm
	m.Term.Grant = e.Grant
	m.Term.Detail = e.Detail
	m.Term.Place, m.Term.Successor = nil, nil // that holder has left
	return m, []Action{DoClaim}
}

// onClaimConfirmed is the only way into Owned: a grant is Owned after its claim was
// acknowledged (DESIGN 3, Session 6).
func onClaimConfirmed(m Machine, e Event) (Machine, []Action) {
	if m.Term.Lease == "" || e.SentAt.Before(m.distrustBefore) {
		return m, nil
	}
	m.Claimed = true
	m = m.extendDeadlines(e.SentAt, e.Remaining, e.EndsAt)
	if !e.Now.Before(m.Term.UncertainAt) {
		return m, nil // too late to be of use; the next heartbeat may confirm more
	}
	m.Term.State = Owned
	m.Term.Reason = NoReason
	m.Term.Successor = nil
	return m, []Action{DoPublish}
}

func onBusy(m Machine, e Event) (Machine, []Action) {
	m.Term.State = Waiting
	m.Term.Successor = e.Successor
	m.Term.Detail = e.Detail
	m.Term.Place = e.Place
	return m, []Action{DoPublish}
}

// onUndecided discards a grant that has ended, or that the response did not contain.
func onUndecided(m Machine, _ Event) (Machine, []Action) {
	m.Term.State = Waiting
	m.Term.Lease = ""
	m.Term.Epoch = 0
	m.Term.Place = nil
	m.Claimed = false
	return m, []Action{DoPublish}
}

func onRetry(m Machine, _ Event) (Machine, []Action) {
	m.Term.State = Acquiring
	return m, []Action{DoAcquire, DoPublish}
}

func onRefused(m Machine, e Event) (Machine, []Action) {
	m.Term.State = Unowned
	m.Term.Reason = e.Reason
	m.Term.Detail = e.Detail
	m.Term.Successor = e.Successor
	return m, []Action{DoPublish, DoForget}
}

// onDroppedUnclaimed: the claim came too late; nothing ran under it.
func onDroppedUnclaimed(m Machine, e Event) (Machine, []Action) {
	if m.Term.Lease == "" {
		return m, nil
	}
	e.Reason = Expired
	return onRefused(m, e)
}

// onRequestAbandoned ends a request. When it may have been granted the release finds the
// lease by its id, which the sidecar chose.
func onRequestAbandoned(m Machine, e Event) (Machine, []Action) {
	m.CallerLeft = e.Kind == EvCallerGone
	if m.CallerLeft {
		m = m.enterReleasing(e, CallerGone)
	} else {
		m = m.enterReleasing(e, ReleasedByCaller)
	}
	return m, []Action{DoPublish, DoRetire}
}

// enterReleasing enters that state for the event's reason, or the usual one.
func (m Machine) enterReleasing(e Event, usual Reason) Machine {
	m.Term.State = Releasing
	m.Term.Reason = usual
	m.Term.Detail = e.Detail
	if e.Reason != NoReason {
		m.Term.Reason = e.Reason
	}
	return m
}

// onClockEventWhileAcquiring: a response that was on its way during a clock event proves nothing.
func onClockEventWhileAcquiring(m Machine, e Event) (Machine, []Action) {
	m.distrustBefore = e.Now
	return m, nil
}

func onConfirmed(m Machine, e Event) (Machine, []Action) {
	if e.SentAt.Before(m.distrustBefore) || !m.Claimed {
		return m, nil
	}
	if m.Term.Deadline != 0 && !e.Now.Before(m.Term.Deadline) {
		return onTick(m, Event{Kind: EvTick, Now: e.Now}) // final, whatever comes late
	}
	before := m.Term
	m = m.extendDeadlines(e.SentAt, e.Remaining, e.EndsAt)
	if e.Now.Before(m.Term.UncertainAt) && m.Term.State == Uncertain {
		m.Term.State = Owned
		m.Term.Reason = NoReason
		m.Term.Detail = ""
		return m, []Action{DoPublish}
	}
	if m.Term.Deadline == before.Deadline && m.Term.UncertainAt == before.UncertainAt {
		return m, nil
	}
	return m, []Action{DoPublish}
}

func onTick(m Machine, e Event) (Machine, []Action) {
	switch {
	case !e.Now.Before(m.Term.Deadline):
		switch ends := m.Term.EndsAt; {
		case ends != 0 && !e.Now.Before(ends.Add(-m.Timing.Margin)):
			m.Term.Detail = "it has reached its end time" + reasonSuffix(m.Term.EndsWhy)
		case m.Term.Reason == NoReason || m.Term.Reason == AuthorityUnreachable:
			m.Term.Detail = "not confirmed by the authority before the hard deadline"
		}
		m.Term.State, m.Term.Reason = Lost, Expired
		return m, []Action{DoPublish, DoCut, DoRetire}
	case m.Term.State == Owned && !e.Now.Before(m.Term.UncertainAt):
		m.Term.State, m.Term.Reason = Uncertain, AuthorityUnreachable
		m.Term.Detail = "not confirmed by the authority in time"
		return m, []Action{DoPublish}
	}
	return m, nil
}

// reasonSuffix returns ": why", or nothing if why is empty.
func reasonSuffix(why string) string {
	if why == "" {
		return ""
	}
	return ": " + why
}

// onClockEvent distrusts everything that was confirmed before it (DESIGN 4.5).
func onClockEvent(m Machine, e Event) (Machine, []Action) {
	m.distrustBefore = e.Now
	m.Term.State = Uncertain
	m.Term.Reason = ClockEvent
	m.Term.Detail = e.Detail
	if !e.Now.Before(m.Term.Deadline) {
		return onTick(m, e)
	}
	return m, []Action{DoPublish}
}

func onDropped(m Machine, e Event) (Machine, []Action) {
	m.Term.State = Lost
	m.Term.Reason = e.Reason
	m.Term.Detail = e.Detail
	m.Term.Successor = e.Successor
	return m, []Action{DoPublish, DoCut, DoRetire}
}

// onEndAnnounced records the time at which the authority will end a live lease. A superseded
// holder keeps the scope but cannot start new requests. That is final.
func onEndAnnounced(m Machine, e Event) (Machine, []Action) {
	m.Term.EndsAt, m.Term.EndsWhy = e.EndsAt, e.Detail
	if e.By != "" {
		m.Term.SupersededBy, m.Term.Settling = e.By, true
	}
	return m, []Action{DoPublish}
}

// onSettle keeps the scope and closes the gate, for good.
func onSettle(m Machine, _ Event) (Machine, []Action) {
	m.Term.Settling = true
	return m, []Action{DoPublish}
}

func onRelease(m Machine, e Event) (Machine, []Action) {
	m = m.enterReleasing(e, ReleasedByCaller)
	return m, []Action{DoPublish, DoRetire}
}

// onCallerGone is an unclean end, acted on at once (DESIGN 6.9; FC-12).
func onCallerGone(m Machine, e Event) (Machine, []Action) {
	m.CallerLeft = true
	m = m.enterReleasing(e, CallerGone)
	return m, []Action{DoPublish, DoCut, DoRetire}
}

func onCallerGoneWhileReleasing(m Machine, _ Event) (Machine, []Action) {
	if m.CallerLeft {
		return m, nil
	}
	m.CallerLeft = true
	return m, []Action{DoCut}
}

// onConfirmedWhileReleasing gives what still runs the time to settle; the keeper
// bounds it. Nothing new starts, and the state stays.
func onConfirmedWhileReleasing(m Machine, e Event) (Machine, []Action) {
	if !m.Claimed || m.cut || e.SentAt.Before(m.distrustBefore) || !e.Now.Before(m.Term.Deadline) {
		return m, nil
	}
	return m.extendDeadlines(e.SentAt, e.Remaining, e.EndsAt), []Action{DoPublish}
}

// onTickWhileReleasing: what has not settled by the hard deadline is cut. The state
// stays Releasing; the release itself is still owed. The deadline stays too:
// a call that is about to write checks it.
func onTickWhileReleasing(m Machine, e Event) (Machine, []Action) {
	if m.cut || m.Term.Deadline == 0 || e.Now.Before(m.Term.Deadline) {
		return m, nil
	}
	m.cut = true
	return m, []Action{DoCut}
}

// onCleaning: the release waits for the reset hook.
func onCleaning(m Machine, _ Event) (Machine, []Action) {
	m.Term.Cleaning = true
	return m, []Action{DoPublish}
}

// onDroppedWhileReleasing: the authority ended the lease first.
func onDroppedWhileReleasing(m Machine, e Event) (Machine, []Action) {
	m.Term.Successor = e.Successor
	return m, []Action{DoCut}
}

func onReleased(m Machine, e Event) (Machine, []Action) {
	m.Term.State = Unowned
	if e.Reason != NoReason {
		m.Term.Reason, m.Term.Detail = e.Reason, e.Detail
	}
	return m, []Action{DoPublish, DoForget}
}

func onReleasedAfterLoss(m Machine, _ Event) (Machine, []Action) { return m, []Action{DoForget} }
