// Package deep lies too deep, and imports what its group may not.
//
//	go test ./sidecar/gate
package deep

import (
	_ "example.test/broken/shared/lease"
	_ "example.test/broken/sidecar/internal/cli"
)
