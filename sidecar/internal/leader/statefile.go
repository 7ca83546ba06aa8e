package leader

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/gate"
)

// storedState is what the next sidecar process must know of an election. It grants nothing: a leader also
// needs its hold, which the keeper restores. If it is outdated, the Lease only seems to expire earlier. That would
// end a leadership at a restart, so each renewal is stored.
type storedState struct {
	BootID string         `json:"boot_id"`
	Leader *storedLeader  `json:"leader,omitempty"`
	Former []storedLeader `json:"former,omitempty"`
}

// storedLeader is a leadership. That of a former leader has no Expires.
type storedLeader struct {
	PID         int              `json:"pid"`
	StartTime   uint64           `json:"start_time"`
	UID         uint32           `json:"uid"`
	Identity    string           `json:"identity"`
	Mark        mark             `json:"mark,omitempty"`
	AcquireTime string           `json:"acquire_time,omitempty"`
	Epoch       epoch.Epoch      `json:"epoch"`
	Expires     boottime.Instant `json:"expires,omitempty"`
}

func newStoredLeader(p process, identity string, m mark, acquireTime string, e epoch.Epoch) storedLeader {
	return storedLeader{PID: p.PID, StartTime: p.StartTime, UID: p.uid, Identity: identity, Mark: m, AcquireTime: acquireTime, Epoch: e}
}

func (s storedLeader) toLeadership() *leadership {
	return &leadership{
		process:     process{PID: s.PID, StartTime: s.StartTime, uid: s.UID},
		identity:    s.Identity,
		mark:        s.Mark,
		acquireTime: s.AcquireTime,
		epoch:       s.Epoch,
		expires:     s.Expires,
	}
}

// storeState blocks until the next process can read the state. It needs no sync: only a crash of the machine loses
// the write, and the state of another boot is ignored.
func (e *election) storeState() {
	e.storing.Lock()
	defer e.storing.Unlock()
	text, err := json.Marshal(e.buildState())
	if err == nil {
		err = atomicfile.WriteUnsynced(e.stateFile, text, 0o600)
	}
	if err != nil {
		e.log.Warn("store the state of an election; a restart may end the leadership", zap.Stringer("scope", e.scope), zap.Error(err))
	}
}

// startStoringState is for a renewal, which must not wait for a slow disk.
func (e *election) startStoringState() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.stopped {
		e.background.Go(e.storeState)
	}
}

func (e *election) buildState() storedState {
	e.mu.Lock()
	defer e.mu.Unlock()
	state := storedState{BootID: e.bootID}
	if l := e.findLeaderLocked(); l != nil {
		leader := newStoredLeader(l.process, l.identity, l.mark, l.acquireTime, l.epoch)
		leader.Expires = l.expires
		state.Leader = &leader
	}
	for p, lost := range e.former {
		state.Former = append(state.Former, newStoredLeader(p, lost.identity, lost.mark, lost.acquireTime, lost.epoch))
	}
	return state
}

// readState returns an empty state if there is none of this boot.
func (e *election) readState() (state storedState) {
	text, err := os.ReadFile(e.stateFile)
	if err == nil {
		err = json.Unmarshal(text, &state)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		e.log.Warn("read the state of an election; its leader writes after its next renewal", zap.Stringer("scope", e.scope), zap.Error(err))
	}
	if err != nil || state.BootID != e.bootID {
		return storedState{}
	}
	return state
}

// restoreState lets the leader write before it has renewed, because the keeper does not keep its hold for
// the retry period of a long Lease. Call it before the first request.
func (e *election) restoreState(ctx context.Context) {
	state := e.readState()
	for _, former := range state.Former {
		e.restoreFormer(former.toLeadership())
	}
	if state.Leader == nil {
		return
	}
	l := state.Leader.toLeadership()
	if !l.process.isAlive() {
		return
	}
	e.resumeHold(ctx, l)
	if !l.resumed {
		e.restoreFormer(l)
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	l.elected, l.hasLed = true, true
	e.current = l
	e.logLeadership("controller leads", l)
}

func (e *election) restoreFormer(l *leadership) {
	e.mu.Lock()
	defer e.mu.Unlock()
	detail := fmt.Sprintf("ownership of %s was lost by %q before this sidecar was started; nothing was sent", e.scope, l.identity)
	e.addFormerLocked(l, gate.Refusal{Code: gate.CodeLost, Detail: detail})
}
