package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
)

var errNoConfig = errors.New("no authority is named: save the file of `forgeyard-authority add-user` as ~/" + defaultpath.UserConfig +
	", or name it with --config or FORGEYARD_CONFIG")

// newNoConfigError says why no operator's file was found. The search skips a file that this user cannot read.
func newNoConfigError(systemConfig string) error {
	if _, err := os.ReadFile(systemConfig); errors.Is(err, fs.ErrPermission) {
		return defaultpath.Foreign(err, "name a file of your own with --config")
	}
	return fmt.Errorf("%w. There is no %s either. For a trial without a team, start `forgeyard dev` and follow what it prints", errNoConfig, systemConfig)
}

// LacksCredentials reports whether err says that this user has no operator's file, or cannot read it or
// a file that it names.
func LacksCredentials(err error) bool {
	return errors.Is(err, errNoConfig) || errors.Is(err, fs.ErrPermission)
}
