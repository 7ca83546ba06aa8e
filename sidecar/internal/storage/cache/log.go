package cache

import (
	"bytes"
	"encoding/binary"
	"errors"
	"path/filepath"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/sidecar/internal/storage/wal"
)

const (
	// logSize is enough for 2,000 leases that come and go between two heartbeats.
	logSize = 4 << 20
	// keyLog has the position in the log while a process uses one. Its value is no JSON on purpose.
	// A version without the log then sets the file aside, and does not work without its newest holds.
	keyLog    = "log"
	logPrefix = "log at "
)

type bucketKey struct{ bucket, key string }

// edit stores a value, or deletes it if that is empty.
type edit struct {
	bucketKey
	value []byte
}

func (e edit) apply(tx *bbolt.Tx) error {
	b := tx.Bucket([]byte(e.bucket))
	switch {
	case b == nil:
		return errors.New("damaged: the log names the unknown bucket " + e.bucket)
	case len(e.value) == 0:
		return b.Delete([]byte(e.key))
	}
	return b.Put([]byte(e.key), e.value)
}

// encodeEdits returns one record of the log.
func encodeEdits(record []byte, edits []edit) []byte {
	for _, e := range edits {
		record = append(binary.AppendUvarint(record, uint64(len(e.bucket))), e.bucket...)
		record = append(binary.AppendUvarint(record, uint64(len(e.key))), e.key...)
		record = append(binary.AppendUvarint(record, uint64(len(e.value))), e.value...)
	}
	return record
}

func decodeEdits(record []byte) (edits []edit, err error) {
	for len(record) > 0 {
		var parts [3][]byte
		for i := range parts {
			size, n := binary.Uvarint(record)
			if n <= 0 || size > uint64(len(record)-n) {
				return nil, errors.New("damaged: a record of the log is cut short")
			}
			parts[i], record = record[n:n+int(size)], record[n+int(size):]
		}
		edits = append(edits, edit{bucketKey{string(parts[0]), string(parts[1])}, parts[2]})
	}
	return edits, nil
}

func logPath(db *bbolt.DB) string { return filepath.Join(filepath.Dir(db.Path()), "cache.log") }

// replayLog moves what a killed process has left in its log into the file.
func replayLog(db *bbolt.DB) error {
	return db.Update(func(tx *bbolt.Tx) error {
		from, err := wal.ParsePosition(bytes.TrimPrefix(tx.Bucket([]byte(bucketState)).Get([]byte(keyLog)), []byte(logPrefix)))
		if err != nil {
			return err
		}
		records, err := wal.Replay(logPath(db), from)
		for i := 0; i < len(records) && err == nil; i++ {
			var edits []edit
			edits, err = decodeEdits(records[i])
			for j := 0; j < len(edits) && err == nil; j++ {
				err = edits[j].apply(tx)
			}
		}
		return errors.Join(err, deleteKey(tx, bucketState, keyLog))
	})
}

// startLog leaves the cache without a log if the disk has no room for one.
func (c *Cache) startLog() {
	var err error
	if c.log, err = wal.Create(logPath(c.db), logSize); err != nil {
		c.log = nil
	} else if err = c.commitWithLog(nil); err != nil {
		c.closeLog()
	}
	c.reportLogState(err)
}

func (c *Cache) reportLogState(problem error) {
	if c.onLog != nil {
		c.onLog(problem)
	}
}

// closeLog goes on without the log. The next commit takes its position out of the file.
func (c *Cache) closeLog() {
	if c.log != nil {
		_ = c.log.Close() // what it has is in unmoved too
		c.log = nil
	}
}

// tryAppendToLog reports whether the log has taken the edits.
func (c *Cache) tryAppendToLog(edits []edit, sync bool) bool {
	if c.log == nil {
		return false
	}
	c.record = encodeEdits(c.record[:0], edits)
	err := c.log.Append(c.record)
	if err == nil && sync {
		err = c.log.Sync()
	}
	if err != nil && !errors.Is(err, wal.ErrFull) {
		c.closeLog()
		c.reportLogState(err)
	}
	return err == nil
}

// flushLogToFile must precede a read.
func (c *Cache) flushLogToFile() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.onlyInLog) == 0 {
		return nil
	}
	return c.commitWithLog(nil)
}

// commitWithLog moves the log into the file, in one transaction with more.
func (c *Cache) commitWithLog(more func(*bbolt.Tx) error) error {
	position := edit{bucketKey: bucketKey{bucketState, keyLog}}
	if c.log != nil {
		position.value = append([]byte(logPrefix), c.log.End().Bytes()...)
	}
	err := c.db.Update(func(tx *bbolt.Tx) (err error) {
		for at, value := range c.onlyInLog {
			err = errors.Join(err, edit{at, value}.apply(tx))
		}
		if err = errors.Join(err, position.apply(tx)); more != nil && err == nil {
			err = more(tx)
		}
		return err
	})
	if err != nil {
		return err
	}
	c.onlyInLog = map[bucketKey][]byte{}
	if c.log != nil {
		c.log.Release(c.log.End())
	}
	return nil
}
