package engine

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/forgeyard/concurrency/shared/host/atomicfile"
)

// RestrictionFile is a RestrictionMarker on disk: a line that names the authority, and a line of JSON for each
// record. A file of another authority counts as empty.
type RestrictionFile struct {
	Path      string
	Authority string // its id

	replacing sync.Mutex

	mu         sync.Mutex
	unreadable error         // so the file must not be replaced
	isOwn      bool          // this process has written its first line
	tail       *bytes.Buffer // what is appended during Replace
}

type restrictionFileHeader struct {
	Authority string `json:"authority"`
}

const restrictionFileMode = 0o600

// Load implements RestrictionMarker. It skips damaged lines, which a power loss can leave.
func (f *RestrictionFile) Load() (records []RestrictionRecord, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	text, err := os.ReadFile(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		f.unreadable = err
		return nil, err
	}
	first, rest, _ := bytes.Cut(text, []byte("\n"))
	var header restrictionFileHeader
	if err := json.Unmarshal(first, &header); err != nil {
		return nil, fmt.Errorf("read the first line of %s: %w", f.Path, err)
	}
	if header.Authority != f.Authority {
		return nil, nil
	}
	damaged := 0
	for line := range bytes.Lines(rest) {
		var r RestrictionRecord
		if json.Unmarshal(line, &r) != nil {
			damaged++
			continue
		}
		records = append(records, r)
	}
	if damaged > 0 {
		return records, fmt.Errorf("damaged lines in %s: %d", f.Path, damaged)
	}
	return records, nil
}

func encodeLines[T any](values ...T) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	for _, v := range values {
		if err := encoder.Encode(v); err != nil {
			return nil, fmt.Errorf("encode a restriction: %w", err)
		}
	}
	return text.Bytes(), nil
}

// Append implements RestrictionMarker. It fails until Replace has succeeded.
func (f *RestrictionFile) Append(records []RestrictionRecord) error {
	text, err := encodeLines(records...)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tail != nil {
		f.tail.Write(text)
	}
	if !f.isOwn {
		return fmt.Errorf("%s could not be written at the start", f.Path)
	}
	return appendToFile(f.Path, text, false)
}

// Sync implements RestrictionMarker.
func (f *RestrictionFile) Sync() error { return appendToFile(f.Path, nil, true) }

func appendToFile(path string, text []byte, sync bool) error {
	return writeToFile(path, os.O_APPEND, text, sync)
}

func writeToFile(path string, flags int, text []byte, sync bool) error {
	file, err := os.OpenFile(path, os.O_WRONLY|flags, restrictionFileMode)
	if err != nil {
		return err
	}
	if len(text) > 0 {
		_, err = file.Write(text)
	}
	if err == nil && sync {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// Replace implements RestrictionMarker. Append waits only while the tail is written.
func (f *RestrictionFile) Replace(list func() []RestrictionRecord) error {
	f.replacing.Lock()
	defer f.replacing.Unlock()
	f.mu.Lock()
	err := f.unreadable
	f.tail = &bytes.Buffer{}
	f.mu.Unlock()

	next := f.Path + ".new"
	if err == nil {
		err = f.writeRecords(next, list())
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	tail := f.tail.Bytes()
	f.tail = nil
	if err == nil && len(tail) > 0 {
		err = appendToFile(next, tail, true)
	}
	if err == nil {
		err = os.Rename(next, f.Path)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", f.Path, err)
	}
	f.isOwn = true
	return atomicfile.SyncDir(filepath.Dir(f.Path))
}

// writeRecords creates a file, in place of one that a crash has left.
func (f *RestrictionFile) writeRecords(path string, records []RestrictionRecord) error {
	header, headerErr := encodeLines(restrictionFileHeader{Authority: f.Authority})
	lines, linesErr := encodeLines(records...)
	if err := errors.Join(headerErr, linesErr, os.MkdirAll(filepath.Dir(path), 0o700)); err != nil {
		return err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return writeToFile(path, os.O_CREATE|os.O_EXCL, append(header, lines...), true)
}
