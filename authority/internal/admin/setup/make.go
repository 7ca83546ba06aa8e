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
	DataDir  string // for the embedded store and the restore marker; absolute
	StoreURL string // of Postgres; empty: the embedded store
	Hosts    Hosts  // of the server's certificate
	Admin    string // name of the first administrator
	Site     string // name of the site; empty: the authority is none
	Owner    *Owner // of what the service reads and writes; nil: the user of this process
	Now      time.Time

	ReopenAfter time.Duration // the policy reopen_after of Environments; zero: no rule is written
}

// Environments is the pattern of the rule for Options.ReopenAfter.
const Environments = "*/environment:*"

// EnvironmentPattern returns Environments, for the template.
func (Options) EnvironmentPattern() string { return Environments }

// Owner is a user with its group.
type Owner struct{ UID, GID int }

// In returns the path of a file in Dir.
func (o Options) In(name string) string { return filepath.Join(o.Dir, name) }

// HasRecords reports whether DataDir has a store or a restore marker file. Make creates neither.
func (o Options) HasRecords() bool {
	for _, dir := range []string{"store", "memory"} {
		files, _ := os.ReadDir(filepath.Join(o.DataDir, dir)) // a missing directory has none
		if len(files) > 0 {
			return true
		}
	}
	return false
}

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
	stagingDir  = ".init-unfinished"
	completeDir = ".init-complete"
)

// Make creates all files, or none. It fails with *ExistsError when one of them exists.
//
// The files are written to a staging folder inside Dir. Renaming that folder commits them: this
// call, or the next one after a crash, then installs them.
func Make(o Options) (err error) {
	folders := createdDirs{}
	defer func() {
		if err != nil {
			folders.removeEmpty()
		}
	}()
	if err := folders.mkdirAll(o.Dir, 0o755, nil); err != nil {
		return err
	}
	unlock, err := lockDir(o.Dir)
	if err != nil {
		return err
	}
	defer unlock()
	if err := installStagedFiles(o.Dir); err != nil {
		return err
	}
	if there := o.listExistingFiles(); len(there) > 0 {
		return &ExistsError{Dir: o.Dir, Files: there}
	}
	staged := o.In(stagingDir)
	defer os.RemoveAll(staged) // has another name once complete
	if err := errors.Join(os.RemoveAll(staged), os.Mkdir(staged, 0o700)); err != nil {
		return err
	}
	if err := o.writeAllFiles(staged); err != nil {
		return err
	}
	data := []string{o.DataDir, filepath.Join(o.DataDir, "memory")}
	if o.StoreURL == "" {
		data = append(data, filepath.Join(o.DataDir, "store"))
	}
	for _, dir := range data {
		if err := folders.mkdirAll(dir, 0o700, o.Owner); err != nil {
			return err
		}
	}
	if err := os.Rename(staged, o.In(completeDir)); err != nil {
		return err
	}
	return installStagedFiles(o.Dir)
}

// lockDir fails at once if another call has the lock.
func lockDir(dir string) (unlock func(), err error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, fmt.Errorf("%s is in use by another call of init or add-user: %w", dir, err)
	}
	unlock = func() {
		_ = unix.Flock(int(f.Fd()), unix.LOCK_UN) // a child that is just starting may have a copy of the descriptor
		f.Close()
	}
	return unlock, nil
}

// listExistingFiles lists the files that Make would have to overwrite.
func (o Options) listExistingFiles() []string {
	var out []string
	for _, f := range listSetupFiles(o.Site != "") {
		if _, err := os.Lstat(o.In(f.name)); !errors.Is(err, fs.ErrNotExist) {
			out = append(out, f.name)
		}
	}
	return out
}

// installStagedFiles links the files of a committed staging folder into dir, if there is one. If a
// target exists, it rolls all of them back.
func installStagedFiles(dir string) error {
	from := filepath.Join(dir, completeDir)
	if _, err := os.Stat(from); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	_, noSite := os.Lstat(filepath.Join(from, SiteKeyFile)) // the call that made them may have had other options
	for _, f := range listSetupFiles(noSite == nil) {
		if err := linkWithoutOverwrite(filepath.Join(from, f.name), filepath.Join(dir, f.name)); err != nil {
			return errors.Join(err, rollBackInstall(from, dir))
		}
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close(), os.RemoveAll(from))
}

// linkWithoutOverwrite uses a hard link, because a rename would overwrite the target.
func linkWithoutOverwrite(from, to string) error {
	err := os.Link(from, to)
	if errors.Is(err, fs.ErrExist) && isSameFile(from, to) {
		return nil // by a call that was killed
	}
	return err
}

func rollBackInstall(from, dir string) error {
	var errs []error
	for _, f := range listSetupFiles(true) {
		if to := filepath.Join(dir, f.name); isSameFile(filepath.Join(from, f.name), to) {
			errs = append(errs, os.Remove(to))
		}
	}
	return errors.Join(append(errs, os.RemoveAll(from))...)
}

func isSameFile(a, b string) bool {
	first, err := os.Lstat(a)
	if err != nil {
		return false
	}
	second, err := os.Lstat(b)
	return err == nil && os.SameFile(first, second)
}

// createdDirs are folders that were not there before.
type createdDirs []string

// mkdirAll makes a folder with its parents. One that exists keeps its mode and owner.
func (c *createdDirs) mkdirAll(dir string, mode fs.FileMode, owner *Owner) error {
	if info, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		if err == nil && !info.IsDir() {
			err = fmt.Errorf("%s is not a folder", dir)
		}
		return err
	}
	if err := c.mkdirAll(filepath.Dir(dir), 0o755, nil); err != nil {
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

// removeEmpty deletes the created folders that are still empty.
func (c createdDirs) removeEmpty() {
	for _, dir := range slices.Backward(c) {
		_ = os.Remove(dir) // one that somebody uses by now stays
	}
}
