package cache

import (
	"bytes"
	"encoding/binary"
	"errors"
	"path/filepath"

	"go.etcd.io/bbolt"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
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

// replayLog moves what the previous process has left in its log into the file. On a full disk it stays in the log.
func (c *Cache) replayLog(db *bbolt.DB) error {
	var from wal.Position
	err := db.View(func(tx *bbolt.Tx) (err error) {
		from, err = wal.ParsePosition(bytes.TrimPrefix(tx.Bucket([]byte(bucketState)).Get([]byte(keyLog)), []byte(logPrefix)))
		return err
	})
	if err != nil || from == (wal.Position{}) {
		return err
	}
	records, err := wal.Replay(logPath(db), from)
	for i := 0; i < len(records) && err == nil; i++ {
		var edits []edit
		edits, err = decodeEdits(records[i])
		c.noteLogged(edits)
	}
	if err != nil {
		return err
	}
	err = c.commit(db, func(tx *bbolt.Tx) error { return errors.Join(c.applyLog(tx), deleteKey(tx, bucketState, keyLog)) })
	if atomicfile.NoSpace(err) {
		c.unmovedFrom = from
		return nil
	}
	clear(c.onlyInLog)
	return err
}

// resumeLog goes on with a log that the file has no room for. A new log would drop its records.
func (c *Cache) resumeLog() {
	var err error
	c.log, err = wal.Resume(logPath(c.db), c.unmovedFrom)
	c.reportLogState(err)
}

func (c *Cache) noteLogged(edits []edit) {
	for _, e := range edits {
		c.onlyInLog[e.bucketKey] = e.value
	}
}

func (c *Cache) applyLog(tx *bbolt.Tx) (err error) {
	for at, value := range c.onlyInLog {
		err = errors.Join(err, edit{at, value}.apply(tx))
	}
	return err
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

// readWithLog lets read see the file together with its log. It writes nothing, because the disk may be full.
func (c *Cache) readWithLog(read func(*bbolt.Tx) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.readWithLogLocked(read)
}

func (c *Cache) readWithLogLocked(read func(*bbolt.Tx) error) error {
	tx, err := c.db.Begin(len(c.onlyInLog) > 0)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := c.applyLog(tx); err != nil {
		return err
	}
	return read(tx)
}

// commitWithLog moves the log into the file, in one transaction with more.
func (c *Cache) commitWithLog(more func(*bbolt.Tx) error) error {
	position := edit{bucketKey: bucketKey{bucketState, keyLog}}
	if c.log != nil {
		position.value = append([]byte(logPrefix), c.log.End().Bytes()...)
	}
	err := c.commit(c.db, func(tx *bbolt.Tx) (err error) {
		if err = errors.Join(c.applyLog(tx), position.apply(tx)); more != nil && err == nil {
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
