package delivery_test

import (
	"os"
	"testing"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
)

// TestMain is also the command of a job, which sends one stream.
func TestMain(m *testing.M) {
	if encoded := os.Getenv(senderVariable); encoded != "" {
		os.Exit(runSender(encoded))
	}
	fixture.Main(m)
}
