package wal

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"sync"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
)

// ErrFull is returned when records do not fit into the ring. Nothing was written, and the log
// still works.
var ErrFull = errors.New("the log is full")

// growBy is how much the file grows at a time, in bytes, until it has the whole ring.
const growBy = 256 << 10

// file is what a Log needs of its file. Tests replace it with one that loses writes.
type file interface {
	io.WriterAt
	io.Closer
	datasync() error
}

// Log is a log that is open for writing. Only one goroutine may use it at a time.
type Log struct {
	file   file
	header header
	filled uint64   // bytes of the ring that the file has
	start  Position // the store has the records before it
	end    Position
	buffer []byte
	err    error // of the first write or sync that failed
}

// Create begins an empty log with a ring of size bytes. It drops the records of a file that is
// there, and uses its space again. The caller must keep other processes away from the file.
func Create(path string, size int) (*Log, error) {
	if size <= 0 || size > math.MaxInt32 {
		return nil, fmt.Errorf("create log: size %d: must be from 1 to %d", size, math.MaxInt32)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("create log: %w", err)
	}
	var l *Log
	info, err := f.Stat()
	if err == nil {
		l, err = initLog(osFile{f}, uint64(info.Size()), uint64(size))
	}
	if err == nil {
		err = atomicfile.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return nil, fmt.Errorf("create log: %w", errors.Join(err, f.Close()))
	}
	return l, nil
}

func initLog(f file, length, size uint64) (*Log, error) {
	var random [8]byte
	rand.Read(random[:])
	first := Position{run: binary.BigEndian.Uint64(random[:]) | 1<<63}
	l := &Log{file: f, header: header{run: first.run, size: size}, filled: max(length, pageBytes) - pageBytes, start: first, end: first}
	if err := l.writeHeader(); err != nil {
		return nil, err
	}
	return l, f.datasync()
}

// Append writes records, without waiting for the disk. It fails with ErrFull if they do not all
// fit. A crash during Append may keep the first ones only.
func (l *Log) Append(records ...[]byte) error {
	if l.err != nil {
		return l.err
	}
	need := 0
	for _, r := range records {
		need += Overhead + len(r)
	}
	if uint64(l.Used()+need) > l.header.size {
		return ErrFull
	}
	end := l.end
	l.buffer = l.buffer[:0]
	for _, r := range records {
		l.buffer = end.appendRecord(l.buffer, r)
	}
	l.err = l.writeToRing(l.buffer, l.end.offset%l.header.size)
	if l.err == nil {
		l.end = end
	}
	return l.err
}

// writeToRing puts text into the ring, from the offset at on.
func (l *Log) writeToRing(text []byte, at uint64) error {
	for len(text) > 0 {
		n := min(uint64(len(text)), l.header.size-at)
		if err := l.growWithZeros(at + n); err != nil {
			return err
		}
		if _, err := l.file.WriteAt(text[:n], int64(pageBytes+at)); err != nil {
			return err
		}
		text, at = text[n:], 0
	}
	return nil
}

// growWithZeros grows the file with zeros, until it has at least this many bytes of the ring. It writes
// single pages: after a large write the kernel keeps the pages in large units, and each sync of a
// small record costs more.
func (l *Log) growWithZeros(least uint64) error {
	if l.filled >= least {
		return nil
	}
	zeros := make([]byte, pageBytes)
	for goal := min((least/growBy+1)*growBy, l.header.size); l.filled < goal; {
		n := min(pageBytes-l.filled%pageBytes, goal-l.filled)
		if _, err := l.file.WriteAt(zeros[:n], int64(pageBytes+l.filled)); err != nil {
			return err
		}
		l.filled += n
	}
	return nil
}

// Sync blocks until the disk has every record.
func (l *Log) Sync() error { return l.syncWith(l.file.datasync) }

// SyncUnlocked is Sync for a caller that guards the log with mu, and holds it. mu is unlocked during
// the wait for the disk, so that others can call Append. Their records need another sync.
func (l *Log) SyncUnlocked(mu sync.Locker) error {
	return l.syncWith(func() error {
		mu.Unlock()
		defer mu.Lock()
		return l.file.datasync()
	})
}

func (l *Log) syncWith(datasync func() error) error {
	records := l.end.records
	if l.err != nil || l.header.synced == records {
		return l.err
	}
	err := datasync()
	l.err = cmp.Or(l.err, err)
	if l.err != nil {
		return l.err
	}
	l.header.synced = records // only now: the disk may write the header before the records
	l.err = l.writeHeader()
	return l.err
}

func (l *Log) writeHeader() error {
	l.buffer = l.header.appendTo(l.buffer[:0])
	_, err := l.file.WriteAt(l.buffer, 0)
	return err
}

// End returns the Position behind the last record.
func (l *Log) End() Position { return l.end }

// Used returns how many bytes of the ring hold records that were not released.
func (l *Log) Used() int { return int(l.end.offset - l.start.offset) }

// Release frees the space of the records before upTo, which End has returned. Call it after the
// store has committed upTo. It writes nothing, and ignores a Position of another log.
func (l *Log) Release(upTo Position) {
	if upTo.run == l.start.run && upTo.offset > l.start.offset {
		l.start = upTo
	}
}

// Close closes the file without a sync.
func (l *Log) Close() error { return l.file.Close() }

type osFile struct{ *os.File }
