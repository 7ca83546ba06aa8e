package journal

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
)

var errDamaged = errors.New("damaged")

// Compaction: bbolt never gives space back, and writes the list of its free pages
// with every commit.
const (
	compactAbove = 16 << 20 // bytes; a smaller file costs nothing
	compactBatch = 4 << 20  // bytes of one transaction
)

// recoveredState is what a process takes over from the previous one.
type recoveredState struct {
	id        string
	before    bool                // the id is new, the file is not
	unsettled []effect.Effect     // without an outcome
	reported  map[string]struct{} // ids of effects that the authority may believe open
	written   map[string]bool     // the leases of bucketWritten
	log       logContents
}

// openStore opens the file and reads the unsettled effects. A new file gets a new ID.
func openStore(path string, newID func() string, log *zap.Logger) (s *store, k recoveredState, err error) {
	if k.unsettled, err = verifyAndCompact(path, log); err != nil {
		return nil, recoveredState{}, err
	}
	s = &store{}
	err = catchDamagePanic(func() error {
		if s.db, err = openBolt(path, false); err != nil {
			return err
		}
		return s.initAndLoad(path, newID, &k)
	})
	if err != nil {
		return nil, recoveredState{}, errors.Join(err, s.close())
	}
	return s, k, nil
}

func openBolt(path string, scratch bool) (*bbolt.DB, error) {
	// The freelist is stored in the file. Otherwise bbolt walks all pages at open, on a goroutine
	// of its own, where nothing catches the panic of a damaged page.
	return bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Second, FreelistType: bbolt.FreelistMapType, NoSync: scratch})
}

// initAndLoad creates what is missing in the file, and loads the state of the previous process. If nothing is
// missing it writes nothing, so that a sidecar starts on a full disk.
func (s *store) initAndLoad(path string, newID func() string, k *recoveredState) error {
	isComplete := false
	err := s.db.View(func(tx *bbolt.Tx) (err error) {
		isComplete, err = s.loadIfComplete(tx, path, k)
		return err
	})
	if err != nil || isComplete {
		return err
	}
	return s.update(func(tx *bbolt.Tx, t *tally) (err error) {
		if k.log, err = readLog(tx, logPath(path)); err != nil {
			return err
		}
		if k.log.damage != nil { // under its old ID, the journal would account for intents that it has lost
			if err := deleteJournalID(tx); err != nil {
				return err
			}
		}
		isNew := tx.Bucket([]byte(bucketEffects)) == nil
		if k.id, k.before, err = ensureJournalID(tx, path, newID); err != nil {
			return err
		}
		if _, err := tx.CreateBucketIfNotExists([]byte(bucketEffects)); err != nil {
			return err
		}
		*t = readTally(tx)
		if t.Commit != uint64(tx.ID())-1 {
			if err := rebuildIndexes(tx, t); err != nil {
				return err
			}
		}
		t.HasAllWritten = t.HasAllWritten || isNew
		return errors.Join(k.loadReported(tx), k.loadWritten(tx))
	})
}

// loadIfComplete reports whether the file has its ID and current indexes, and the log is intact.
func (s *store) loadIfComplete(tx *bbolt.Tx, path string, k *recoveredState) (isComplete bool, err error) {
	if k.id, err = readJournalID(tx, path); err != nil || k.id == "" {
		return false, err
	}
	t := readTally(tx)
	if t.Commit != uint64(tx.ID()) {
		return false, nil
	}
	if k.log, err = readLog(tx, logPath(path)); err != nil || k.log.damage != nil {
		return false, err
	}
	s.tally = t
	return true, errors.Join(k.loadReported(tx), k.loadWritten(tx))
}

func (k *recoveredState) loadReported(tx *bbolt.Tx) error {
	k.reported = map[string]struct{}{}
	return tx.Bucket([]byte(bucketTold)).ForEach(func(id, _ []byte) error {
		k.reported[string(id)] = struct{}{}
		return nil
	})
}

func readTally(tx *bbolt.Tx) tally {
	meta := tx.Bucket([]byte(bucketMeta))
	text := meta.Get([]byte(keyTally))
	if len(text) != 24 {
		return tally{}
	}
	return tally{
		Commit:        binary.BigEndian.Uint64(text),
		Settled:       binary.BigEndian.Uint64(text[8:]),
		Refused:       binary.BigEndian.Uint64(text[16:]),
		HasAllWritten: bytes.Equal(meta.Get([]byte(keyWrittenUntil)), text[:8]),
	}
}

// rebuildIndexes builds the indexes from the effects, after a version without them. That version
// may have reported any effect to the authority.
func rebuildIndexes(tx *bbolt.Tx, t *tally) error {
	*t = tally{}
	for _, name := range indexBuckets() {
		if err := tx.DeleteBucket([]byte(name)); err != nil && !errors.Is(err, bbolterrors.ErrBucketNotFound) {
			return err
		}
		if _, err := tx.CreateBucket([]byte(name)); err != nil {
			return err
		}
	}
	return tx.Bucket([]byte(bucketEffects)).ForEach(func(id, text []byte) error {
		var e effect.Effect
		if err := json.Unmarshal(text, &e); err != nil {
			return fmt.Errorf("%w: effect %q: %w", errDamaged, id, err)
		}
		if isSettled(e.State) && !e.Refused {
			if err := tx.Bucket([]byte(bucketTold)).Put(id, presentValue[:]); err != nil {
				return err
			}
		}
		return indexSettledEffect(tx, t, e)
	})
}

// verifyAndCompact reads every page of an existing file, and compacts it when most of it is free.
// It returns the effects without an outcome, and unmaps the file again.
func verifyAndCompact(path string, log *zap.Logger) (unsettled []effect.Effect, err error) {
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	err = catchDamagePanic(func() error {
		db, err := openBolt(path, false)
		if err != nil {
			return err
		}
		defer db.Close()
		if err := db.View(newPageVerifier(&unsettled)); err != nil {
			return err
		}
		if free := int64(db.Stats().FreePageN) * int64(db.Info().PageSize); info.Size() < compactAbove || 2*free < info.Size() {
			return nil
		}
		if err := compactFile(db, path); err != nil { // the file is as it was
			log.Warn("compact journal", zap.String("file", path), zap.Error(err))
		}
		return nil
	})
	return unsettled, err
}

// newPageVerifier returns a transaction that reads every page: otherwise bbolt could hit a damaged
// one at any later time. It decodes only unsettled effects, since a sidecar must restart before its
// session expires.
func newPageVerifier(unsettled *[]effect.Effect) func(*bbolt.Tx) error {
	return func(tx *bbolt.Tx) error {
		if err := cache.CheckIntact(tx); err != nil {
			return fmt.Errorf("%w: %w", errDamaged, err)
		}
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(k, v []byte) error {
				if string(name) != bucketEffects || string(k) == keyBarrier || bytes.HasPrefix(v, []byte("{")) && bytes.HasSuffix(v, []byte("}")) && isSettledJSON(v) {
					return nil
				}
				var e effect.Effect
				if err := json.Unmarshal(v, &e); err != nil {
					return fmt.Errorf("%w: effect %q: %w", errDamaged, k, err)
				}
				if !isSettled(e.State) {
					*unsettled = append(*unsettled, e)
				}
				return nil
			})
		})
	}
}

// compactFile puts a copy without free pages in the place of the file.
func compactFile(from *bbolt.DB, path string) error {
	next := path + ".compact"
	if err := os.Remove(next); err != nil && !errors.Is(err, os.ErrNotExist) { // of a process that was killed
		return err
	}
	to, err := openBolt(next, true)
	if err != nil {
		return err
	}
	err = bbolt.Compact(to, from, compactBatch)
	if err == nil {
		err = copyIDAndTally(&store{db: to}, from, path, next)
	}
	if err == nil {
		err = to.Sync()
	}
	if err := errors.Join(err, to.Close()); err != nil {
		return errors.Join(err, os.Remove(next))
	}
	if err := os.Rename(next, path); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}
