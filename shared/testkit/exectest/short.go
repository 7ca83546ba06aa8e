package exectest

import "testing"

// SkipIfShort marks a system test: one that starts processes, needs Postgres, waits for a real deadline
// or takes many seconds. `go test -short` and `make test` skip it, and `make test-system` runs it.
// A function that starts a program calls it, so that its callers need not.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("a system test: `make test-system` runs it")
	}
}
