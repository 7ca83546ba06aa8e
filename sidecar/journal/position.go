package journal

import (
	"errors"
	"fmt"
	"strings"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/sidecar/internal/storage/wal"
)

const (
	keyPosition = "log"  // of the bucket meta: up to where the store has the log
	keyBarrier  = "!log" // of the bucket effects: see barrier
)

func logPath(store string) string { return store + ".wal" }

// oldVersionBarrier keeps a version without a log from running on a store that lacks the newest intents. That
// version knows no format number, and would set a file aside that it cannot read. But it does not
// start unless it can mark every started effect as unknown, and the id of this one is too long for
// a key. It ends with "open journal: key too large", and leaves the effects as they are.
func oldVersionBarrier() []byte {
	return []byte(`{"id":"` + strings.Repeat("0", bbolt.MaxKeySize+1) + `","state":"started"}`)
}

// putLogPosition records up to where the store has the log. The zero Position says that it needs none.
func putLogPosition(tx *bbolt.Tx, p wal.Position) error {
	meta, effects := tx.Bucket([]byte(bucketMeta)), tx.Bucket([]byte(bucketEffects))
	if p == (wal.Position{}) {
		return errors.Join(meta.Delete([]byte(keyPosition)), effects.Delete([]byte(keyBarrier)))
	}
	if meta.Get([]byte(keyPosition)) == nil {
		if err := effects.Put([]byte(keyBarrier), oldVersionBarrier()); err != nil {
			return err
		}
	}
	return meta.Put([]byte(keyPosition), p.Bytes())
}

// logContents is what the previous process has left in the log.
type logContents struct {
	inUse  bool
	writes []*write
	end    wal.Position
	damage error // nil if these are all
}

// readLog reads the records that the store does not have.
func readLog(tx *bbolt.Tx, path string) (u logContents, err error) {
	meta := tx.Bucket([]byte(bucketMeta))
	if meta == nil {
		return u, nil
	}
	from, err := wal.ParsePosition(meta.Get([]byte(keyPosition)))
	if err != nil {
		return u, fmt.Errorf("%w: %w", errDamaged, err)
	}
	u.inUse = from != wal.Position{}
	records, err := wal.Replay(path, from)
	if _, damaged := errors.AsType[*wal.DamageError](err); err != nil && !damaged {
		return u, err
	}
	u.damage = err
	u.end = from.After(records)
	for _, record := range records {
		w, ok := decodeRecord(record)
		if !ok {
			u.damage = &wal.DamageError{Path: path, Problem: "a record is not one of a journal"}
			break
		}
		u.writes = append(u.writes, w)
	}
	return u, nil
}
