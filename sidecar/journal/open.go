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

	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/cache"
)

var errDamaged = errors.New("damaged")

// Compaction: bbolt never gives space back, and writes the list of its free pages
// with every commit.
const (
	compactAbove = 16 << 20 // bytes; a smaller file costs nothing
	compactBatch = 4 << 20  // bytes of one transaction
)

// kept is what a process takes over from the one before it.
type kept struct {
	id      string
	before  bool                // the id is new, the file is not
	unended []effect.Effect     // without an outcome
	told    map[string]struct{} // ids of effects that the authority may believe open
	log     unmoved
}

// openStore opens the file and reads what is not over; a new one gets a fresh
// identity.
func openStore(path string, fresh func() string, log *zap.Logger) (s *store, k kept, err error) {
	if k.unended, err = survey(path, log); err != nil {
		return nil, kept{}, err
	}
	s = &store{}
	err = guarded(func() error {
		if s.db, err = bolt(path, false); err != nil {
			return err
		}
		return s.begin(path, fresh, &k)
	})
	if err != nil {
		return nil, kept{}, errors.Join(err, s.close())
	}
	return s, k, nil
}

func bolt(path string, scratch bool) (*bbolt.DB, error) {
	// The freelist is in the file: without it bbolt walks all pages when it opens
	// it, on a goroutine of its own, where nothing catches what a damaged page
	// makes of that.
	return bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Second, FreelistType: bbolt.FreelistMapType, NoSync: scratch})
}

// begin makes what is missing, and reads what is not over.
func (s *store) begin(path string, fresh func() string, k *kept) error {
	return s.update(func(tx *bbolt.Tx, t *tally) (err error) {
		if k.log, err = readLog(tx, logPath(path)); err != nil {
			return err
		}
		if k.log.damage != nil { // under its old name, the journal would account for intents that it has lost
			if err := forgetIdentity(tx); err != nil {
				return err
			}
		}
		if k.id, k.before, err = identity(tx, path, fresh); err != nil {
			return err
		}
		if _, err := tx.CreateBucketIfNotExists([]byte(bucketEffects)); err != nil {
			return err
		}
		if *t = readTally(tx); t.Commit != uint64(tx.ID())-1 {
			if err := reindex(tx, t); err != nil {
				return err
			}
		}
		k.told = map[string]struct{}{}
		return tx.Bucket([]byte(bucketTold)).ForEach(func(id, _ []byte) error {
			k.told[string(id)] = struct{}{}
			return nil
		})
	})
}

func readTally(tx *bbolt.Tx) tally {
	text := tx.Bucket([]byte(bucketMeta)).Get([]byte(keyTally))
	if len(text) != 24 {
		return tally{}
	}
	return tally{Commit: binary.BigEndian.Uint64(text), Settled: binary.BigEndian.Uint64(text[8:]), Refused: binary.BigEndian.Uint64(text[16:])}
}

// reindex makes the indexes from the effects, after a version without them. That
// one may have told the authority of any.
func reindex(tx *bbolt.Tx, t *tally) error {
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
			if err := tx.Bucket([]byte(bucketTold)).Put(id, there[:]); err != nil {
				return err
			}
		}
		return enter(tx, t, e)
	})
}

// survey looks at every page of a file that is there, and makes it smaller when
// most of it is free. It returns the effects without an outcome; what it has mapped
// is given back.
func survey(path string, log *zap.Logger) (unended []effect.Effect, err error) {
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	err = guarded(func() error {
		db, err := bolt(path, false)
		if err != nil {
			return err
		}
		defer db.Close()
		if err := db.View(check(&unended)); err != nil {
			return err
		}
		if free := int64(db.Stats().FreePageN) * int64(db.Info().PageSize); info.Size() < compactAbove || 2*free < info.Size() {
			return nil
		}
		if err := compact(db, path); err != nil { // the file is as it was
			log.Warn("compact journal", zap.String("file", path), zap.Error(err))
		}
		return nil
	})
	return unended, err
}

// check reads every page: bbolt would meet a damaged one at any time later. It
// decodes what is not over only, since a sidecar must be back before its session is.
func check(unended *[]effect.Effect) func(*bbolt.Tx) error {
	return func(tx *bbolt.Tx) error {
		if err := cache.Whole(tx); err != nil {
			return fmt.Errorf("%w: %w", errDamaged, err)
		}
		return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
			return b.ForEach(func(k, v []byte) error {
				if string(name) != bucketEffects || string(k) == keyBarrier || bytes.HasPrefix(v, []byte("{")) && bytes.HasSuffix(v, []byte("}")) && isOver(v) {
					return nil
				}
				var e effect.Effect
				if err := json.Unmarshal(v, &e); err != nil {
					return fmt.Errorf("%w: effect %q: %w", errDamaged, k, err)
				}
				if !isSettled(e.State) {
					*unended = append(*unended, e)
				}
				return nil
			})
		})
	}
}

// compact puts a copy without free pages in the place of the file.
func compact(from *bbolt.DB, path string) error {
	next := path + ".compact"
	if err := os.Remove(next); err != nil && !errors.Is(err, os.ErrNotExist) { // of a process that was killed
		return err
	}
	to, err := bolt(next, true)
	if err != nil {
		return err
	}
	err = bbolt.Compact(to, from, compactBatch)
	if err == nil {
		err = inherit(&store{db: to}, from, path, next)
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
