package journal

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"syscall"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/clock"
)

const (
	keyID            = "id"
	keyCompactedFrom = "heir" // of a compacted file: its inode, and the ID of the original
)

// ensureJournalID returns the ID of the file, and generates one for a new file. The ID includes the
// inode, so a restored copy is another journal. A compacted file keeps the ID.
//
// Call it before the bucket of effects is created.
//
// Data 0.1: before is true for a file that has effects and no ID.
func ensureJournalID(tx *bbolt.Tx, path string, newID func() string) (id string, before bool, err error) {
	before = tx.Bucket([]byte(bucketEffects)) != nil && tx.Bucket([]byte(bucketMeta)) == nil
	meta, err := tx.CreateBucketIfNotExists([]byte(bucketMeta))
	if err != nil {
		return "", false, err
	}
	if meta.Get([]byte(keyID)) == nil {
		if err := meta.Put([]byte(keyID), []byte(newID())); err != nil {
			return "", false, err
		}
	}
	id, err = readJournalID(tx, path)
	return id, before, err
}

// deleteJournalID makes ensureJournalID generate a new ID.
func deleteJournalID(tx *bbolt.Tx) error {
	meta := tx.Bucket([]byte(bucketMeta))
	return errors.Join(meta.Delete([]byte(keyID)), meta.Delete([]byte(keyCompactedFrom)))
}

// readJournalID returns "" if the file has no ID.
func readJournalID(tx *bbolt.Tx, path string) (string, error) {
	meta := tx.Bucket([]byte(bucketMeta))
	if meta == nil || meta.Get([]byte(keyID)) == nil {
		return "", nil
	}
	inode, err := inodeOf(path)
	if err != nil {
		return "", err
	}
	if of, former, ok := strings.Cut(string(meta.Get([]byte(keyCompactedFrom))), " "); ok && of == inode {
		return former, nil
	}
	return string(meta.Get([]byte(keyID))) + "-" + inode, nil
}

func inodeOf(path string) (string, error) {
	var st syscall.Stat_t
	if err := syscall.Stat(path, &st); err != nil {
		return "", fmt.Errorf("identify %s: %w", path, err)
	}
	return strconv.FormatUint(st.Ino, 10), nil
}

// copyIDAndTally gives a compacted copy the ID and the tally of its original.
func copyIDAndTally(to *store, from *bbolt.DB, path, copied string) error {
	var former string
	err := from.View(func(tx *bbolt.Tx) (err error) {
		if former, err = readJournalID(tx, path); err == nil && former != "" {
			to.tally = readTally(tx)
		}
		if to.tally.Commit != uint64(tx.ID()) {
			to.tally = tally{} // of a version that keeps none
		}
		return err
	})
	if err != nil || former == "" {
		return err
	}
	inode, err := inodeOf(copied)
	if err != nil {
		return err
	}
	putCompactedFrom := func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte(bucketMeta)).Put([]byte(keyCompactedFrom), []byte(inode+" "+former))
	}
	if to.tally.Commit == 0 {
		return to.db.Update(func(tx *bbolt.Tx) error {
			return errors.Join(putCompactedFrom(tx), tx.Bucket([]byte(bucketMeta)).Delete([]byte(keyTally)))
		})
	}
	return to.update(func(tx *bbolt.Tx, _ *tally) error { return putCompactedFrom(tx) })
}

func (j *Journal) newID() string {
	return clock.ULID(j.cfg.Clock)
}

// ID names this file. A lease whose grant saw the same ID has all its effects
// here; under any other the journal may not know all of them.
func (j *Journal) ID() string { return j.id }

// Before reports whether this file was made by a version whose files had no ID,
// and got it at this Open.
func (j *Journal) Before() bool { return j.before }
