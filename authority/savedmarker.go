package authority

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
)

// ErrDecisionsLost says that Recover has refused an empty store, because no restore marker is known to have
// the last decisions of the lost one. Use RecoverWithRevocations.
var ErrDecisionsLost = errors.New("the store is empty, and its revocations may be lost")

// restrictionsSuffix makes the name of the file of restrictions from that of the restore marker.
const restrictionsSuffix = ".restrictions"

const (
	// maxMarkerAge is how long ago a current marker was written. An older one may be of a replica that
	// stopped before the others, or of a disk snapshot.
	maxMarkerAge = time.Hour
	// maxWriteTime is how long after the time in a marker its file can have been created.
	maxWriteTime = 10 * time.Second
)

// savedMarker is what a recovery reads from the restore marker of either kind of store.
type savedMarker struct {
	Generation epoch.Generation `json:"generation"`
	At         time.Time        `json:"at"`         // Postgres
	WrittenAt  time.Time        `json:"written_at"` // the embedded store
}

func readSavedMarker(path string) (savedMarker, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return savedMarker{}, err
	}
	var m savedMarker
	if err := json.Unmarshal(text, &m); err != nil {
		return savedMarker{}, fmt.Errorf("%s is damaged", path)
	}
	return m, nil
}

// checkMarkerIsCurrent fails with ErrDecisionsLost unless a replica has written the marker here, and recently.
func checkMarkerIsCurrent(path string, now time.Time) error {
	if path == "" {
		return fmt.Errorf("%w: store.memory_path is not set", ErrDecisionsLost)
	}
	marker, err := readSavedMarker(path)
	if err != nil {
		return fmt.Errorf("%w: read the restore marker file: %w", ErrDecisionsLost, err)
	}
	if _, err := os.Stat(path + restrictionsSuffix); err != nil {
		return fmt.Errorf("%w: %w", ErrDecisionsLost, err)
	}
	times, err := readFileTimes(path)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDecisionsLost, err)
	}
	if doubt := times.describeDoubt(cmp.Or(marker.At, marker.WrittenAt), now); doubt != "" {
		return fmt.Errorf("%w: the restore marker file %s %s", ErrDecisionsLost, path, doubt)
	}
	return nil
}

// fileTimes are the times of a marker's file. A replica creates a new file with each write.
type fileTimes struct{ created, modified time.Time }

// describeDoubt says why the marker may be older than the lost store, or returns "". written is the time in it.
// tar and `cp -p` give a copy the former time of modification, and a plain `cp` gives it new times.
func (t fileTimes) describeDoubt(written, now time.Time) string {
	at := written.UTC().Format(time.RFC3339)
	switch {
	case written.IsZero():
		return "does not say when it was written"
	case t.created.After(t.modified), t.created.Sub(written) > maxWriteTime:
		return "is a copy from " + at + ", and lacks what was decided since"
	case now.Sub(written).Abs() > maxMarkerAge:
		return "is from " + at + ", and the authority may have worked since"
	}
	return ""
}
