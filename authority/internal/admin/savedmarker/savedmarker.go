package savedmarker

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/host/atomicfile"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// RestrictionsSuffix makes the name of the file of restrictions from that of the restore marker.
const RestrictionsSuffix = ".restrictions"

// untrustedSuffix makes the name of the file that says that an operator has reported a loss of the store
// which the restore marker does not know. The file holds the id of the authority in that marker.
const untrustedSuffix = ".untrusted"

const (
	// maxMarkerAge is how long ago a current marker was written. An older one may be of a replica that
	// stopped before the others, or of a disk snapshot.
	maxMarkerAge = time.Hour
	// maxWriteTime is how long after the time in a marker its file can have been written.
	maxWriteTime = 10 * time.Second
)

// Marker is what a recovery reads from the restore marker of either kind of store.
type Marker struct {
	Authority  string           `json:"authority"`
	Generation epoch.Generation `json:"generation"`
	At         time.Time        `json:"at"`         // Postgres
	WrittenAt  time.Time        `json:"written_at"` // the embedded store
}

// Read fails if the file is missing or damaged.
func Read(path string) (Marker, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Marker{}, err
	}
	var m Marker
	if err := json.Unmarshal(text, &m); err != nil {
		return Marker{}, fmt.Errorf("%s is damaged", path)
	}
	return m, nil
}

// Distrust makes CheckTrusted fail for the authority that the marker names now.
func Distrust(path string) error {
	marker, _ := Read(path) // no recovery trusts one that cannot be read
	if marker.Authority == "" {
		return nil
	}
	// Everybody may read it, because root may be the writer.
	return atomicfile.Write(path+untrustedSuffix, []byte(marker.Authority), 0o644)
}

// Trust undoes Distrust.
func Trust(path string) error {
	err := os.Remove(path + untrustedSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// CheckTrusted fails after Distrust.
func CheckTrusted(path string) error {
	marker, _ := Read(path) // CheckCurrent reports the error
	if marker.Authority == "" {
		return nil
	}
	distrusted, err := os.ReadFile(path + untrustedSuffix)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case string(distrusted) != marker.Authority:
		return nil
	}
	return fmt.Errorf("`recover --revoked` was refused earlier, so the restore marker may be from a start on an empty store. "+
		"If no store was lost then, delete %s", path+untrustedSuffix)
}

// CheckCurrent fails unless a replica has written the marker here, and recently.
func CheckCurrent(path string, now time.Time) error {
	marker, err := Read(path)
	if err != nil {
		return fmt.Errorf("read the restore marker file: %w", err)
	}
	if _, err := os.Stat(path + RestrictionsSuffix); err != nil {
		return err
	}
	times, err := readFileTimes(path)
	if err != nil {
		return err
	}
	if doubt := times.describeDoubt(cmp.Or(marker.At, marker.WrittenAt), now); doubt != "" {
		return fmt.Errorf("the restore marker file %s %s", path, doubt)
	}
	return nil
}

// fileTimes are the times of a marker's file. A replica creates a new file with every tenth write at least.
type fileTimes struct{ created, modified time.Time }

// describeDoubt says why the marker may be older than the lost store, or returns "". written is the time in it.
// tar and `cp -p` give a copy the former time of modification, and a plain `cp` gives it new times.
func (t fileTimes) describeDoubt(written, now time.Time) string {
	at := timetext.Format(written.UTC())
	switch {
	case written.IsZero():
		return "does not say when it was written"
	case t.created.After(t.modified), t.modified.Sub(written) > maxWriteTime:
		return "is a copy from " + at + ", and lacks what was decided since"
	case now.Sub(written).Abs() > maxMarkerAge:
		return "is from " + at + ", and the authority may have worked since"
	}
	return ""
}
