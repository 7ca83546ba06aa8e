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
	p.calls = calls{clocks: &m.clocks, journal: &m.journal, post: p.post, pauses: m.Grace > 0}
	p.uplink = uplink{machine: m, post: p.post}
	var first node.Work
	p.core, first = node.New(cfg, m.cache.Clone().Stored, m.clocks.readTime())
	p.do(&first)
	p.run()
	return p
}

func (p *process) apply(move Move) {
	switch m := p.machine; move.Verb {
	case Pass, StepWall:
		p.tick()
	case Deliver:
		p.uplink.receive(move.packet)
	case Ask:
		p.post(m.nextCaller())
	case Leave:
		if m.left < m.asked {
			m.left++
			p.post(node.Release{Hold: m.key(m.left)})
		}
	case EndCall:
		p.calls.end()
	case Doubt:
		p.post(node.Denied{})
	case Stop:
		p.post(node.Close{})
	case Freeze:
		p.frozen = true
	case Write:
		p.finishWrite()
	}
	p.run()
}

func (p *process) tick() {
	if !p.frozen {
		p.uplink.endPause()
		p.post(node.Tick{})
	}
}

func (p *process) post(e node.Event) { p.events = append(p.events, e) }

func (p *process) exited() bool { return p.stopped && len(p.writes) == 0 }

// run steps the core until it waits for the world.
func (p *process) run() {
	for len(p.events) > 0 && !p.stopped {
		e := p.events[0]
		p.events, p.frozen = p.events[1:], false
		_, p.stopped = e.(node.Stop)
		p.do(new(p.core.Step(p.machine.clocks.readTime(), e)))
	}
	p.events = nil
	if r, ready := p.core.Registration(); ready {
		p.uplink.dial(r)
	}
}

func (p *process) do(w *node.Work) {
	p.calls.do(w)
	for _, c := range w.Count {
		p.post(p.machine.journal.count(c))
	}
	if len(w.Write.Changes) > 0 {
		p.writes = append(p.writes, w.Write)
	}
	if !p.machine.slowDisk {
		p.finishWrite()
	}
	p.uplink.do(w)
	if w.Closed != nil {
		p.post(node.Stop{})
	}
}

func (p *process) finishWrite() {
	if len(p.writes) == 0 {
		return
	}
	for _, c := range p.writes[0].Changes {
		p.machine.cache.Apply(c)
	}
	p.post(node.Written{Number: p.writes[0].Number})
	p.writes = p.writes[1:]
}
