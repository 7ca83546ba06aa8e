package runners_test

import (
	"os"
	"sync"
	"testing"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
)

func TestMain(m *testing.M) {
	fixture.Main(m)
	if dir, err := sharedDir(); err == nil {
		os.RemoveAll(dir)
	}
}

// sharedDir has the programs that all tests share. Every user can run them.
var sharedDir = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("/tmp", "fy-runners-")
	if err != nil {
		return "", err
	}
	return dir, os.Chmod(dir, 0o755)
})
