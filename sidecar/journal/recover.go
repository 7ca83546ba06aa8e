package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
)

// Damage says what Open found damaged. It is zero if Cause is nil.
type Damage struct {
	SetAside string // the new name of the file; empty if it was missing
	Cause    error
}

// Damage says what Open found damaged.
func (j *Journal) Damage() Damage { return j.damage }

// ListInterrupted returns the effects that the previous process has left open, with the outcome that Open gave them.
func (j *Journal) ListInterrupted() []effect.Effect { return slices.Clone(j.interrupted) }

// openOrReplaceStore opens the store, or a new one in the place of a damaged one.
func (j *Journal) openOrReplaceStore() (k recoveredState, err error) {
	j.store, k, err = openStore(j.cfg.Path, j.newID, j.cfg.Log)
	if err == nil || !cache.IsDamaged(err) {
		return k, err
	}
	j.damage.Cause = err
	if j.damage.SetAside, err = j.setAsideStoreAndLog(); err != nil {
		return k, fmt.Errorf("set aside damaged file: %w", errors.Join(err, j.damage.Cause))
	}
	j.store, k, err = openStore(j.cfg.Path, j.newID, j.cfg.Log)
	return k, err
}

// recoverFromRestart takes over what the previous process has left, and puts its log into the store. What was
// Started is ended. On a full disk all this stays in memory and in the log.
func (j *Journal) recoverFromRestart(k recoveredState) (err error) {
	j.id, j.before = k.id, k.before
	if k.log.damage != nil {
		j.damage.Cause = k.log.damage
		if j.damage.SetAside, err = j.setAsideFile(logPath(j.cfg.Path)); err != nil {
			return fmt.Errorf("set aside damaged file: %w", errors.Join(err, j.damage.Cause))
		}
	}
	j.endNote = newEndNote(j.cfg.MemoryDir, j.id)
	sharedIntents, err := j.rebuildIndex(k)
	if err != nil {
		return err
	}
	writes := j.recoverSharedIntents(sharedIntents, k.log)
	for _, e := range j.index.listOpenEffects() {
		e = j.endInterruptedEffect(e)
		j.interrupted = append(j.interrupted, e)
		if isSettled(e.State) { // the authority may know it as open, and the mark of that report may be lost
			j.index.reported[e.ID] = struct{}{}
			writes = append(writes, &write{effect: effect.Effect{ID: e.ID}, mark: markReported})
		}
		j.index.put(e).writes++
		writes = append(writes, &write{effect: e})
	}
	if len(writes) == 0 && !j.inUse {
		return nil
	}
	if err = j.commitBatch(writes, true); atomicfile.NoSpace(err) {
		_ = j.postponeOnFullDisk(writes, err) // nobody waits
		return nil
	}
	return err
}

// endInterruptedEffect returns an effect that the previous process has left open. Its outcome is unknown, unless
// its last byte was never sent, or it only read. A damaged log may have lost the record that allowed more.
func (j *Journal) endInterruptedEffect(e effect.Effect) effect.Effect {
	e.State, e.Reason = effect.Unknown, "restarted"
	if e.Incomplete && j.damage.Cause == nil {
		e.State, e.Reason = e.Outcome(effect.Failed, "abandoned before the end of its body: restarted")
	}
	if e.OnlyReads && j.damage.Cause == nil {
		e.State, e.Reason = effect.Succeeded, ""
	}
	if e.State == effect.Unknown {
		e.UnknownCause = findCauseAfterRestart(e.UnknownCause)
	}
	e.Incomplete, e.JudgedBy = false, ""
	e.SettledAt = j.cfg.Clock.Now()
	return withCutWriteReason(e)
}

// findCauseAfterRestart takes the cause that an effect had while it was open.
func findCauseAfterRestart(cause effect.UnknownCause) effect.UnknownCause {
	switch cause {
	case effect.CauseConnection, effect.CauseConnectionCut:
		return effect.CauseConnectionCut
	case effect.CauseContainer, effect.CauseConnectionWrite: // these tell an operator what to look for
		return cause
	default:
		return effect.CauseSidecarStop
	}
}

// rebuildIndex rebuilds the in-memory state of the previous process, from the store and then from the log.
// It returns the open shared intents by their ids.
func (j *Journal) rebuildIndex(k recoveredState) (sharedIntents map[string]effect.Effect, _ error) {
	sharedIntents = map[string]effect.Effect{}
	restore := func(e effect.Effect, writes int) {
		delete(sharedIntents, e.ID)
		switch {
		case !e.IsSharedIntent:
			j.index.put(e).writes += writes
		case e.Open():
			sharedIntents[e.ID] = e
		}
	}
	j.backlog, j.inUse = k.log.writes, k.log.inUse
	j.index.written.hasWritten = k.written
	j.index.written.isStoreComplete = j.store.tally.HasAllWritten
	for _, e := range k.unsettled {
		restore(e, 0)
	}
	for _, w := range k.log.writes {
		switch w.mark {
		case unmarked:
			restore(w.effect, 1)
		case markReported:
			k.reported[w.effect.ID] = struct{}{}
		case markAcked:
			delete(k.reported, w.effect.ID)
		}
	}
	for _, id := range sortedKeys(k.reported) {
		if e, ok := j.Get(id); ok && isSettled(e.State) {
			j.staleReported = append(j.staleReported, e)
		}
	}
	return sharedIntents, j.Err()
}

// setAsideStoreAndLog makes room for a new store. The log has no meaning without the old one.
func (j *Journal) setAsideStoreAndLog() (as string, err error) {
	if as, err = j.setAsideFile(j.cfg.Path); err == nil {
		_, err = j.setAsideFile(logPath(j.cfg.Path))
	}
	return as, err
}

// setAsideFile renames a file, if it is there.
func (j *Journal) setAsideFile(path string) (as string, err error) {
	as = fmt.Sprintf("%s.damaged-%d", path, j.cfg.Clock.Now().UnixNano())
	if err = os.Rename(path, as); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return as, err
}
