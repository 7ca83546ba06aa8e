package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
)

// Damage says what Open found damaged. It is zero if Cause is nil.
type Damage struct {
	SetAside string // the new name of the file; empty if it was missing
	Cause    error
}

// Damage says what Open found damaged.
func (j *Journal) Damage() Damage { return j.damage }

// open opens the store, or a new one in the place of a damaged one.
func (j *Journal) open() (k kept, err error) {
	j.store, k, err = openStore(j.cfg.Path, j.mint, j.cfg.Log)
	if err == nil || !cache.Damaged(err) {
		return k, err
	}
	j.damage.Cause = err
	if j.damage.SetAside, err = j.setAsideBoth(); err != nil {
		return k, fmt.Errorf("set aside damaged file: %w", errors.Join(err, j.damage.Cause))
	}
	j.store, k, err = openStore(j.cfg.Path, j.mint, j.cfg.Log)
	return k, err
}

// recover takes over what the former process has left, and puts its log into the store. What was
// Started becomes Unknown. On a full disk all this stays in memory and in the log.
func (j *Journal) recover(k kept) (err error) {
	j.id, j.before = k.id, k.before
	if k.log.damage != nil {
		j.damage.Cause = k.log.damage
		if j.damage.SetAside, err = j.setAside(logPath(j.cfg.Path)); err != nil {
			return fmt.Errorf("set aside damaged file: %w", errors.Join(err, j.damage.Cause))
		}
	}
	if err := j.replay(k); err != nil {
		return err
	}
	var writes []*write
	for _, e := range j.index.open() {
		e.State, e.Reason, e.SettledAt = effect.Unknown, "restarted", j.cfg.Clock.Now()
		j.index.put(e).writes++
		writes = append(writes, &write{effect: e})
	}
	if len(writes) == 0 && !j.inUse {
		return nil
	}
	if err = j.commit(writes, true); atomicfile.NoSpace(err) {
		_ = j.postpone(writes, err) // nobody waits
		return nil
	}
	return err
}

// replay rebuilds the memory of the former process, from the store and then from the log.
func (j *Journal) replay(k kept) error {
	j.backlog, j.inUse = k.log.writes, k.log.inUse
	for _, e := range k.unended {
		j.index.put(e)
	}
	for _, w := range k.log.writes {
		switch w.told {
		case unmarked:
			j.index.put(w.effect).writes++
		case isTold:
			k.told[w.effect.ID] = struct{}{}
		case notTold:
			delete(k.told, w.effect.ID)
		}
	}
	for _, id := range sortedKeys(k.told) {
		if e, ok := j.Get(id); ok && isSettled(e.State) {
			j.former = append(j.former, e)
		}
	}
	return j.Err()
}

// setAsideBoth makes room for a new store. The log has no meaning without the old one.
func (j *Journal) setAsideBoth() (as string, err error) {
	if as, err = j.setAside(j.cfg.Path); err == nil {
		_, err = j.setAside(logPath(j.cfg.Path))
	}
	return as, err
}

// setAside renames a file, if it is there.
func (j *Journal) setAside(path string) (as string, err error) {
	as = fmt.Sprintf("%s.damaged-%d", path, j.cfg.Clock.Now().UnixNano())
	if err = os.Rename(path, as); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return as, err
}
