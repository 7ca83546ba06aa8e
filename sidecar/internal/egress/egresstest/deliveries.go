package egresstest

import (
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
)

// NewDeliveries returns one that stores nothing, and gives up after a minute.
func NewDeliveries(g *gate.Gate) *egress.Deliveries {
	return &egress.Deliveries{Gate: g, Clock: clock.System(), Log: zap.NewNop(), Failures: undelivered.InMemory(), Timeout: time.Minute}
}
