package lease

import "strings"

// Operation is what a request is about to do, in a word of the platform: deploy,
// rollback, plan. Empty means that nobody said.
type Operation string

// The operations that are never superseded, whatever a policy says: stopping one halfway is worse
// than finishing it (DESIGN 3, Group modes; FC-32).
const (
	OpRollback  Operation = "rollback"
	OpDestroy   Operation = "destroy"
	OpPublish   Operation = "publish"
	OpMigration Operation = "migration"
)

// Final reports whether the operation is never superseded by a newer one. Case does not matter:
// users type it.
func (o Operation) Final() bool {
	switch Operation(strings.ToLower(string(o))) {
	case OpRollback, OpDestroy, OpPublish, OpMigration:
		return true
	}
	return false
}

// RollsBack reports whether the operation is a rollback, which may have a lower ordinal than one
// that has succeeded.
func (o Operation) RollsBack() bool { return strings.EqualFold(string(o), string(OpRollback)) }
