package model

import "github.com/forgeyard/concurrency/sidecar/node"

// process runs the real core and does its work, as package keeper does. It decides nothing about leases.
type process struct {
	machine *machine
	core    *node.Node
	calls   calls
	uplink  uplink
	events  []node.Event // that the core gets before the move ends
	writes  []node.Write // that are not on disk yet
	frozen  bool
	stopped bool
}

func startProcess(m *machine, cfg node.Config) *process {
	p := &process{machine: m}
	p.calls = calls{clocks: &m.clocks, journal: &m.journal, post: p.postEvent, pauses: m.Grace > 0}
	p.uplink = uplink{machine: m, post: p.postEvent}
	var first node.Work
	p.core, first = node.New(cfg, m.cache.Clone().Stored, m.clocks.readTime())
	p.applyWork(&first)
	p.runCore()
	return p
}

func (p *process) applyMove(move Move) {
	m := p.machine
	switch move.Verb {
	case Pass, StepWall:
		p.tick()
	case Deliver:
		p.uplink.receiveResponse(move.packet)
	case Ask:
		p.postEvent(m.nextCaller())
	case Leave:
		if m.left < m.asked {
			m.left++
			p.postEvent(node.Release{Hold: m.holdKey(m.left)})
		}
	case EndCall:
		p.calls.endCall()
	case Doubt:
		p.postEvent(node.Denied{})
	case Stop:
		p.postEvent(node.Close{})
	case Freeze:
		p.frozen = true
	case Write:
		p.finishWrite()
	}
	p.runCore()
}

func (p *process) tick() {
	if !p.frozen {
		p.uplink.endPause()
		p.postEvent(node.Tick{})
	}
}

func (p *process) postEvent(e node.Event) { p.events = append(p.events, e) }

func (p *process) hasExited() bool { return p.stopped && len(p.writes) == 0 }

// runCore steps the core until it waits for the world.
func (p *process) runCore() {
	for len(p.events) > 0 && !p.stopped {
		e := p.events[0]
		p.events, p.frozen = p.events[1:], false
		_, p.stopped = e.(node.Stop)
		p.applyWork(new(p.core.Step(p.machine.clocks.readTime(), e)))
	}
	p.events = nil
	if r, ready := p.core.Registration(); ready {
		p.uplink.dial(r)
	}
}

func (p *process) applyWork(w *node.Work) {
	p.calls.applyWork(w)
	for _, c := range w.Count {
		p.postEvent(p.machine.journal.countUnknown(c))
	}
	if len(w.Write.Changes) > 0 {
		p.writes = append(p.writes, w.Write)
	}
	if !p.machine.slowDisk {
		p.finishWrite()
	}
	p.uplink.applyWork(w)
	if w.Closed != nil {
		p.postEvent(node.Stop{})
	}
}

func (p *process) finishWrite() {
	if len(p.writes) == 0 {
		return
	}
	for _, c := range p.writes[0].Changes {
		p.machine.cache.Apply(c)
	}
	p.postEvent(node.Written{Number: p.writes[0].Number})
	p.writes = p.writes[1:]
}
