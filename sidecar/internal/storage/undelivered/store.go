package undelivered

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Store has the first failure of each hold. Use Open.
type Store struct {
	folder string // empty: nothing is written

	mu       sync.Mutex
	failures map[holdID]Failure
	files    map[holdID][]string // of the failures
	lastFile int
}

// holdID names a hold without its secret key.
type holdID string

func identifyHold(key ownership.Key) holdID {
	sum := sha256.Sum256([]byte(key.Secret()))
	return holdID(hex.EncodeToString(sum[:16]))
}

// InMemory returns a Store that ends with its process.
func InMemory() *Store {
	return &Store{failures: map[holdID]Failure{}, files: map[holdID][]string{}}
}

// Open reads what former processes have left in a data directory.
func Open(dataDir string) (*Store, error) {
	s := InMemory()
	s.folder = filepath.Join(dataDir, "undelivered")
	files, err := os.ReadDir(s.folder)
	if err != nil && !os.IsNotExist(err) {
		return nil, fmt.Errorf("read which jobs have lost data: %w", err)
	}
	for _, file := range files {
		id, failure := parseName(file.Name())
		s.failures[id] = failure
		s.files[id] = append(s.files[id], file.Name())
	}
	return s, nil
}

func parseName(name string) (holdID, Failure) {
	id, query, _ := strings.Cut(name, "-")
	fields, _ := url.ParseQuery(query) // a stray file belongs to no hold, and DeleteOthers removes it
	return holdID(id), Failure{Provider: fields.Get("provider"), Cause: Cause(fields.Get("cause"))}
}

// writeFileLocked returns the name of the file, also after an error.
func (s *Store) writeFileLocked(id holdID, f Failure) (name string, _ error) {
	s.lastFile++
	name = fmt.Sprintf("%s-cause=%s&provider=%s&n=%d.%d", id, f.Cause, url.QueryEscape(f.Provider), os.Getpid(), s.lastFile)
	if s.folder == "" {
		return name, nil
	}
	if err := os.MkdirAll(s.folder, 0o700); err != nil {
		return name, err
	}
	return name, os.WriteFile(filepath.Join(s.folder, name), nil, 0o600)
}

func (s *Store) removeFiles(names ...string) {
	for _, name := range names {
		if s.folder != "" {
			_ = os.Remove(filepath.Join(s.folder, name)) // else the next start does it
		}
	}
}

// Add reports whether f is the first failure of the hold. After an error only this process knows it.
func (s *Store) Add(key ownership.Key, f Failure) (isFirst bool, _ error) {
	id := identifyHold(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, hasFailed := s.failures[id]; hasFailed {
		return false, nil
	}
	name, err := s.writeFileLocked(id, f)
	s.failures[id] = f
	s.files[id] = []string{name}
	return true, err
}

// Mark makes the next process find a failure of the hold, unless unmark is called before this one ends.
func (s *Store) Mark(key ownership.Key, provider string) (unmark func(), _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	name, err := s.writeFileLocked(identifyHold(key), Failure{Provider: provider, Cause: SidecarEnded})
	return func() { s.removeFiles(name) }, err
}

// Find returns nil if the hold has no failure.
func (s *Store) Find(key ownership.Key) *Failure {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.failures) == 0 { // the usual release computes no digest
		return nil
	}
	f, hasFailed := s.failures[identifyHold(key)]
	if !hasFailed {
		return nil
	}
	return &f
}

// Remove forgets the failure of a hold.
func (s *Store) Remove(key ownership.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeLocked(identifyHold(key))
}

func (s *Store) removeLocked(id holdID) {
	s.removeFiles(s.files[id]...)
	delete(s.files, id)
	delete(s.failures, id)
}

// DeleteOthers forgets the failures of all holds but these.
func (s *Store) DeleteOthers(keys []ownership.Key) {
	isKept := map[holdID]bool{}
	for _, key := range keys {
		isKept[identifyHold(key)] = true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.failures {
		if !isKept[id] {
			s.removeLocked(id)
		}
	}
}
