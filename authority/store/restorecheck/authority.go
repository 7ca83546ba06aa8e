package restorecheck

import (
	"fmt"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// ForeignStoreError says that a store is not the one that a replica has worked with. It matches
// store.ErrUnavailable: nothing was done, and the right store may come back.
type ForeignStoreError struct {
	Expected, Found string // ids of authorities
	Empty           bool   // no replica has registered with the store
}

// Error implements error.
func (e *ForeignStoreError) Error() string {
	if !e.Empty {
		return fmt.Sprintf("the store belongs to authority %s, but this replica has worked for authority %s, whose jobs may still run. "+
			"Correct store.url or store.path. To move the replica to that authority, stop it and delete its restore marker file", e.Found, e.Expected)
	}
	return fmt.Sprintf("the store is empty, but this replica has worked for authority %s, whose jobs may still run. "+
		"Correct store.url or store.path, or restore a backup. For a new authority with new keys, delete the restore marker file. "+
		"If the store is lost for good, stop all replicas and run:\n  forgeyard-authority recover -c FILE --reason TEXT", e.Expected)
}

// Is implements errors.Is.
func (e *ForeignStoreError) Is(target error) bool { return target == store.ErrUnavailable }

// CheckAuthority fails with *ForeignStoreError unless a replica may use a store. expected is the authority
// that its restore marker names, or "" without one. found and generation are those of the store.
func CheckAuthority(expected, found string, generation epoch.Generation) error {
	if expected == "" || expected == found {
		return nil
	}
	return &ForeignStoreError{Expected: expected, Found: found, Empty: generation == 0}
}

// ChooseAuthority is CheckAuthority for a registration. It returns the id that the store must have
// afterwards. Only a declared data loss changes it, and only that of an empty store: that then counts as
// a copy from before the first start, and the receipts of the nodes stay valid.
func ChooseAuthority(expected, found string, generation epoch.Generation, inc store.Incarnation) (string, error) {
	if inc.Recover != "" && generation == 0 && expected != "" {
		return expected, nil
	}
	return found, CheckAuthority(expected, found, generation)
}
