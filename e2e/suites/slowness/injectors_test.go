package slowness_test

import (
	"time"

	"github.com/forgeyard/concurrency/e2e/internal/slowdisk"
	"github.com/forgeyard/concurrency/e2e/relay"
)

// injector makes one part slow.
type injector interface {
	// setDelay takes the time of each lookup, sync, response or read, or stall. With 0 the part is well again.
	setDelay(time.Duration)
	// provoke makes the programs use the part, if they do not use it all the time.
	provoke()
	// countDelayed proves that the programs have met the slowness.
	countDelayed() int
}

// slowName delays the lookups of one name.
type slowName struct {
	server *nameServer
	name   string
	link   *relay.Relay // carries the connections to that name
}

func (s slowName) setDelay(d time.Duration) { s.server.setDelay(s.name, d) }

// provoke cuts the connections, because only a new one needs a lookup.
func (s slowName) provoke() { s.link.Cut() }

func (s slowName) countDelayed() int { return s.server.countDelayed() }

// slowSyncs delays each sync of a disk.
type slowSyncs struct{ disk *slowdisk.Disk }

func newSlowSyncs(m *team) injector { return slowSyncs{m.slowDisk} }

func (s slowSyncs) setDelay(d time.Duration) { s.disk.Delay(d) }

func (s slowSyncs) provoke() {}

func (s slowSyncs) countDelayed() int { return s.disk.Delayed() }

// slowLink delays each response of a network, by half of the time in each direction.
type slowLink struct{ link *relay.Relay }

func (s slowLink) setDelay(d time.Duration) {
	s.link.Heal()
	if d == stall {
		s.link.Silence(relay.ToServer, true)
		s.link.Silence(relay.ToClient, true)
		return
	}
	s.link.Delay(d / 2)
}

func (s slowLink) provoke() {}

func (s slowLink) countDelayed() int { return s.link.Spoiled() }
