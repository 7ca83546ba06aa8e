package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Options say what Make makes.
type Options struct {
	Dir      string // for configuration, certificates and keys; absolute
	DataDir  string // for the embedded store and the outside memory; absolute
	StoreURL string // of Postgres; empty: the embedded store
	Hosts    Hosts  // of the server's certificate
	Admin    string // name of the first administrator
	Site     string // name of the site; empty: the authority is none
	Owner    *Owner // of what the service reads and writes; nil: the user of this process
	Now      time.Time
}

// Owner is a user with its group.
type Owner struct{ UID, GID int }

// In returns the path of a file in Dir.
func (o Options) In(name string) string { return filepath.Join(o.Dir, name) }

// ExistsError says which files are there already.
type ExistsError struct {
	Dir   string
	Files []string
}

// Error implements error.
func (e *ExistsError) Error() string {
	return fmt.Sprintf("%s has %s already, and nothing is overwritten: move them away, or name another folder", e.Dir, strings.Join(e.Files, ", "))
}

// Names inside Dir while Make works.
const (
	unfinished = ".init-unfinished"
	complete   = ".init-complete"
)

// Make makes all files, or none. It fails with *ExistsError when one of them is there.
//
// The files are made in a folder beside their places. When that folder has its second
// name they are complete, and whoever comes next puts them in place.
func Make(o Options) (err error) {
	folders := created{}
	defer func() {
		if err != nil {
			folders.remove()
		}
	}()
	if err := folders.make(o.Dir, 0o755, nil); err != nil {
		return err
	}
	unlock, err := lock(o.Dir)
	if err != nil {
		return err
	}
	defer unlock()
	if err := place(o.Dir); err != nil {
		return err
	}
	if there := o.existing(); len(there) > 0 {
		return &ExistsError{Dir: o.Dir, Files: there}
	}
	staged := o.In(unfinished)
	defer os.RemoveAll(staged) // has another name once complete
	if err := errors.Join(os.RemoveAll(staged), os.Mkdir(staged, 0o700)); err != nil {
		return err
	}
	if err := o.write(staged); err != nil {
		return err
	}
	data := []string{o.DataDir, filepath.Join(o.DataDir, "memory")}
	if o.StoreURL == "" {
		data = append(data, filepath.Join(o.DataDir, "store"))
	}
	for _, dir := range data {
		if err := folders.make(dir, 0o700, o.Owner); err != nil {
			return err
		}
	}
	if err := os.Rename(staged, o.In(complete)); err != nil {
		return err
	}
	return place(o.Dir)
}

// lock keeps other calls away from the folder.
func lock(dir string) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("%s is in use by another call of init: %w", dir, err)
	}
	return func() { f.Close() }, nil
}

// existing lists the files that Make would have to overwrite.
func (o Options) existing() []string {
	var out []string
	for _, f := range files(o.Site != "") {
		if _, err := os.Lstat(o.In(f.name)); !errors.Is(err, fs.ErrNotExist) {
			out = append(out, f.name)
		}
	}
	return out
}

// place moves complete files to their places, if there are any. When one place is
// taken it takes all of them back.
func place(dir string) error {
	from := filepath.Join(dir, complete)
	if _, err := os.Stat(from); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	_, noSite := os.Lstat(filepath.Join(from, SiteKeyFile)) // the call that made them may have had other options
	for _, f := range files(noSite == nil) {
		if err := put(filepath.Join(from, f.name), filepath.Join(dir, f.name)); err != nil {
			return errors.Join(err, takeBack(from, dir))
		}
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close(), os.RemoveAll(from))
}

// put links a file to its place, which a rename would overwrite.
func put(from, to string) error {
	err := os.Link(from, to)
	if errors.Is(err, fs.ErrExist) && same(from, to) {
		return nil // by a call that was killed
	}
	return err
}

func takeBack(from, dir string) error {
	var errs []error
	for _, f := range files(true) {
		if to := filepath.Join(dir, f.name); same(filepath.Join(from, f.name), to) {
			errs = append(errs, os.Remove(to))
		}
	}
	return errors.Join(append(errs, os.RemoveAll(from))...)
}

func same(a, b string) bool {
	first, err := os.Lstat(a)
	if err != nil {
		return false
	}
	second, err := os.Lstat(b)
	return err == nil && os.SameFile(first, second)
}

// created are folders that were not there before.
type created []string

// make makes a folder with its parents. One that exists keeps its mode and owner.
func (c *created) make(dir string, mode fs.FileMode, owner *Owner) error {
	if info, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		if err == nil && !info.IsDir() {
			err = fmt.Errorf("%s is not a folder", dir)
		}
		return err
	}
	if err := c.make(filepath.Dir(dir), 0o755, nil); err != nil {
		return err
	}
	if err := os.Mkdir(dir, mode); err != nil {
		return err
	}
	*c = append(*c, dir)
	if owner == nil {
		return nil
	}
	return os.Lchown(dir, owner.UID, owner.GID)
}

// remove takes the folders back that are still empty.
func (c created) remove() {
	for _, dir := range slices.Backward(c) {
		_ = os.Remove(dir) // one that somebody uses by now stays
	}
}
