package wal

import (
	"errors"
	"fmt"
	"os"
)

// Resume opens a log for writing behind its last record, and keeps the records that follow from. It is for a
// store that cannot take them now. It needs no more space than the file has.
func Resume(path string, from Position) (*Log, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("resume log: %w", err)
	}
	records, err := replayBytes(path, text, from)
	if err != nil {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("resume log: %w", err)
	}
	l := &Log{file: osFile{f}, filled: uint64(max(len(text), pageBytes) - pageBytes), start: from, end: from.After(records)}
	l.header, _ = parseHeader(text) // the replay has checked it
	if err := l.eraseFreeSpace(); err != nil {
		return nil, fmt.Errorf("resume log: %w", errors.Join(err, f.Close()))
	}
	return l, nil
}

// eraseFreeSpace removes the records that a power loss has left behind a torn one. They have the run of this
// log, and could pass for the successors of new records.
func (l *Log) eraseFreeSpace() error {
	zeros := make([]byte, pageBytes)
	for next, end := l.end.offset, l.start.offset+l.header.size; next < end; {
		at := next % l.header.size
		n := min(pageBytes-at%pageBytes, l.header.size-at, end-next)
		if at < l.filled {
			if _, err := l.file.WriteAt(zeros[:min(n, l.filled-at)], int64(pageBytes+at)); err != nil {
				return err
			}
		}
		next += n
	}
	return l.file.datasync()
}
