package renewals

import "github.com/forgeyard/concurrency/shared/boottime"

// Writing does nothing. Programs can reach it through keeper.Config.Health.
//
// Deprecated: a renewal waits for no write.
func (m *Monitor) Writing(boottime.Instant) {}

// Wrote does nothing, like Writing.
//
// Deprecated: a renewal waits for no write.
func (m *Monitor) Wrote(error, boottime.Instant) {}
