package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// dropInLink is read before the override.conf of `systemctl edit`, so the operator's settings win.
const dropInLink = "/etc/systemd/system/forgeyard-sidecar.service.d/devices.conf"

// checkDropIn rejects what linkDropIn could not install, before init writes anything.
func checkDropIn(shipped, link string) error {
	want, err := os.Stat(shipped)
	if err != nil {
		return fmt.Errorf("--devices: %w: install the package, or copy systemd/devices.conf of the archive there", err)
	}
	if _, err := os.Lstat(link); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if got, err := os.Stat(link); err != nil || !os.SameFile(want, got) {
		return fmt.Errorf("--devices: %s exists, and is not overwritten: move it away, or leave out --devices", link)
	}
	return nil
}

// linkDropIn makes a link and no copy, so that an upgrade replaces the drop-in together with the unit.
func linkDropIn(shipped, link string) error {
	if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil {
		return err
	}
	if err := os.Symlink(shipped, link); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil // checkDropIn has accepted it
}
