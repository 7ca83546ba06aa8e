package sqlite

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/atomicfile"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/filelock"
)

// markerFile is the file of the restore marker. A database that is behind the marker was restored.
type markerFile struct {
	path string
}

type restoreMarker struct {
	Authority   string           `json:"authority"`
	Incarnation int64            `json:"incarnation"`
	Generation  epoch.Generation `json:"generation"`
	Renewals    int64            `json:"renewals"` // the file has at least as many
	Longest     time.Duration    `json:"longest"`  // see store.Standing
	// Starting: the file may not have reached Incarnation yet.
	Starting bool `json:"starting,omitempty"`
	// WrittenAt tells `recover` whether the marker may be older than a lost store.
	WrittenAt time.Time `json:"written_at,omitzero"`

	lost string // why the marker could not be read

	// Replica is set only in a marker that was written for Postgres.
	Replica string `json:"replica,omitempty"`
}

// staleFileReason explains to the operator what shows that the database file is older than the
// marker, or returns "". An interrupted start leaves the marker one start ahead of a file that has
// not changed since. Without a marker, a file that was in use counts as older.
func (m restoreMarker) staleFileReason(incarnation, renewals int64) string {
	interrupted := m.Starting && m.Incarnation == incarnation+1
	switch {
	case m.lost != "" && incarnation > 0:
		return m.lost + ", so an older copy of the file may have been restored"
	case m.Incarnation != incarnation && !interrupted:
		return fmt.Sprintf("the file is from start %d, the restore marker file from start %d", incarnation, m.Incarnation)
	case m.Renewals > renewals:
		return fmt.Sprintf("the file is %d renewals behind the restore marker file", m.Renewals-renewals)
	}
	return ""
}

// skippedGenerations is how many generations are skipped if the marker is lost. Each start takes one,
// and an older copy of the file does not know of the last ones.
const skippedGenerations = 1000

// nextGeneration returns the generation of a start, above all that can have been in use. seen is the highest
// one that others have seen.
func (m restoreMarker) nextGeneration(stored, seen epoch.Generation, now time.Time) (epoch.Generation, error) {
	g, err := epoch.Raise(stored, max(m.Generation, seen), now)
	if err != nil || m.lost == "" || stored == 0 {
		return g, err
	}
	return epoch.Raise(g+skippedGenerations, 0, now)
}

// lockMarker keeps out a process that has a copy of the database file, whose own lock is a copy too. A replica on
// Postgres takes the same lock. It returns nil if the folder is missing, because save then fails.
func (m markerFile) lockMarker() (*filelock.Lock, error) {
	lock, err := lockBeside(m.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case errors.Is(err, filelock.ErrHeld):
		return nil, fmt.Errorf("%w: an authority or a move uses the restore marker file %s, perhaps with another copy of the store. Stop it first", store.ErrLocked, m.path)
	case err != nil:
		return nil, fmt.Errorf("lock the restore marker file: %w", err)
	}
	return lock, nil
}

// load returns a marker with only lost set if there is no file. An empty or damaged file counts as
// missing, because a power loss can leave one behind. A file that is not a marker is an error,
// because save would replace it.
func (m markerFile) load() (restoreMarker, error) {
	text, err := os.ReadFile(m.path)
	if errors.Is(err, fs.ErrNotExist) {
		return restoreMarker{lost: fmt.Sprintf("the restore marker file %s is missing", m.path)}, nil
	}
	if err != nil {
		return restoreMarker{}, fmt.Errorf("read restore marker file: %w", err)
	}
	if len(text) == 0 {
		return restoreMarker{lost: fmt.Sprintf("the restore marker file %s is empty", m.path)}, nil
	}
	if err := store.CheckMemory(m.path, text); err != nil {
		return restoreMarker{}, err
	}
	var r restoreMarker
	if err := json.Unmarshal(text, &r); err != nil {
		return restoreMarker{lost: fmt.Sprintf("the restore marker file %s is damaged", m.path)}, nil
	}
	return r, nil
}

// save replaces the file atomically: a power loss leaves the old or the new content.
func (m markerFile) save(r restoreMarker) error {
	text, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("write restore marker file: %w", err)
	}
	own := func(f *os.File) error { return chownToDirOwner(filepath.Dir(m.path), f.Chown) }
	if err := atomicfile.WriteAs(m.path, text, 0o600, own); err != nil {
		return fmt.Errorf("write restore marker file: %w", err)
	}
	return nil
}
