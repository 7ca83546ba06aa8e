package sqlite

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/overwrite"
	"github.com/forgeyard/concurrency/authority/store/restorecheck"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/host/filelock"
)

// markerFile is the file of the restore marker. A database that is behind the marker was restored.
type markerFile struct {
	path    string
	inPlace *overwrite.Writer // nil: each save makes a new file
}

type restoreMarker struct {
	Authority   string           `json:"authority"`
	Incarnation int64            `json:"incarnation"`
	Generation  epoch.Generation `json:"generation"`
	Renewals    int64            `json:"renewals"` // the file has at least as many
	Longest     time.Duration    `json:"longest"`  // see store.ReplicaStatus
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
	if err := store.CheckMarker(m.path, text); err != nil {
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
	if m.inPlace != nil && m.inPlace.Try(m.path, text) {
		return nil
	}
	own := func(f *os.File) error { return chownToDirOwner(filepath.Dir(m.path), f.Chown) }
	if err := atomicfile.WriteAs(m.path, text, 0o600, own); err != nil {
		return fmt.Errorf("write restore marker file: %w", err)
	}
	return nil
}

// CheckAuthority fails with *restorecheck.ForeignStoreError if the restore marker is of another authority. It
// also rejects a file that the authority has left for Postgres, until a declared data loss brings it back.
func (s *Store) CheckAuthority(ctx context.Context) error {
	marker, err := s.marker.load()
	if err != nil {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	var st store.ReplicaStatus
	if err := s.read.QueryRowContext(ctx, `SELECT id, generation FROM authority`).Scan(&st.Identity.System, &st.Generation); err != nil {
		return translateError(err)
	}
	err = restorecheck.CheckAuthority(marker.Authority, st.Identity.System, st.Generation)
	if err == nil && marker.Replica != "" {
		err = errLeftForPostgres
	}
	return s.nameMarker(err)
}

var errLeftForPostgres = errors.New("the authority has gone on with Postgres, so this file is out of date. " +
	"Set store.kind to postgres and store.url to that database. To go back to the file, stop all replicas for good and run:\n" +
	"  forgeyard-authority recover -c FILE --reason TEXT")

// settleAuthority returns the id that the file has after a registration, and writes it. st is the status
// of the file.
func (s *Store) settleAuthority(ctx context.Context, tx writeTx, marker restoreMarker, st store.ReplicaStatus, inc store.Incarnation) (string, error) {
	id, err := restorecheck.ChooseAuthority(marker.Authority, st.Identity.System, st.Generation, inc)
	if err != nil || id == st.Identity.System {
		return id, s.nameMarker(err)
	}
	_, err = tx.ExecContext(ctx, `UPDATE authority SET id = ?`, id)
	return id, translateError(err)
}

// nameMarker adds the path of the restore marker to a refusal of the store.
func (s *Store) nameMarker(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("restore marker file %s: %w", s.cfg.MarkerPath, err)
}

// IsUnused reports whether no replica has ever registered with the store.
func (s *Store) IsUnused(ctx context.Context) (unused bool, err error) {
	err = s.read.QueryRowContext(ctx, `SELECT generation = 0 FROM authority`).Scan(&unused)
	return unused, translateError(err)
}
