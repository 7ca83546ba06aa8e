package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
)

// DamageError says that a log has lost records that were synced, or may have.
type DamageError struct {
	Path    string
	Problem string
}

func (e *DamageError) Error() string { return "log " + e.Path + " is damaged: " + e.Problem }

// Replay returns the records that follow from, oldest first. The zero Position has none. With a
// *DamageError it returns the records before the damage. It does not change the file.
func Replay(path string, from Position) ([][]byte, error) {
	if from == (Position{}) {
		return nil, nil
	}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &DamageError{Path: path, Problem: "the file is missing"}
	}
	if err != nil {
		return nil, fmt.Errorf("read log: %w", err)
	}
	return replayBytes(path, text, from)
}

func replayBytes(path string, text []byte, at Position) (records [][]byte, err error) {
	h, ok := parseHeader(text)
	if !ok {
		return nil, &DamageError{Path: path, Problem: "its header is unreadable"}
	}
	if h.run != at.run {
		return nil, &DamageError{Path: path, Problem: "it belongs to another copy of the store"}
	}
	rest := unrollRing(text[min(len(text), pageBytes):], h.size, at.offset%h.size)
	for {
		var content []byte
		if content, rest, ok = at.parseNextRecord(rest); !ok {
			break
		}
		records = append(records, content)
	}
	if at.records < h.synced {
		return records, &DamageError{Path: path, Problem: fmt.Sprintf("record %d of %d is unreadable", at.records+1, h.synced)}
	}
	return records, nil
}

// unrollRing returns one round of a ring, from start on. In its first round a ring is shorter than its size.
func unrollRing(ring []byte, size, start uint64) []byte {
	if have := uint64(len(ring)); have < size {
		return ring[min(start, have):]
	}
	return slices.Concat(ring[start:size], ring[:start])
}
