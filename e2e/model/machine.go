package model

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/model/memo"
	sim "github.com/forgeyard/concurrency/e2e/sim/machine"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// machine is what outlives the processes of one sidecar. It has none until the first Restart.
type machine struct {
	Node
	index  int
	off    Off
	intern func(request) *request

	clocks   clocks
	cache    sim.Cache
	journal  journal
	slowDisk bool
	process  *process

	boots, starts, connections int
	asked, left                byte       // callers, which release in the order in which they asked
	sent                       []*request // in the present move
}

// machineView is what the judge and the search see of a machine.
type machineView struct {
	uses       []epoch.Epoch // the leases under which its gate lets effects pass
	unknown    []epoch.Epoch // those with a call that has no outcome
	connection int           // answers on earlier ones reach nobody
	pending    []Move        // what has begun, and may finish at any time
	cache      *sim.Cache
}

func newMachine(cfg *Config, i int) *machine {
	return &machine{Node: cfg.Nodes[i], index: i, off: cfg.Off, intern: memo.Interner[request]()}
}

// Apply implements memo.Program. It returns what the node has sent.
func (m *machine) Apply(move Move) []*request {
	switch move.Verb {
	case Pass:
		m.clocks.uptime += time.Duration(float64(move.By) * (1 + m.Drift))
	case StepWall:
		m.clocks.offset += time.Second
	case SlowDisk:
		m.slowDisk = true
	case Reboot:
		m.boots++
		m.clocks.reboot()
		m.restartProcess()
	case Copy:
		m.cache = move.cache.Clone()
		m.restartProcess()
	case Restart:
		m.restartProcess()
	}
	if m.process != nil {
		m.process.applyMove(move)
		if m.process.hasExited() {
			m.restartProcess()
		}
	}
	sent := m.sent
	m.sent = nil
	return sent
}

// View implements memo.Program.
func (m *machine) View() machineView {
	s := machineView{unknown: m.journal.listEpochs(), connection: m.connections, cache: new(m.cache.Clone())}
	if p := m.process; p != nil {
		s.uses = p.calls.listUsableEpochs()
		if len(p.writes) > 0 {
			s.pending = append(s.pending, Write.On(m.index))
		}
		if slices.ContainsFunc(p.calls.holds, (*hold).mayEnd) {
			s.pending = append(s.pending, EndCall.On(m.index))
		}
	}
	return s
}

// restartProcess replaces the process. The calls of the former one end, and its open writes are lost.
func (m *machine) restartProcess() {
	m.starts++
	m.connections++
	cfg := node.Config{
		Node:          m.Name,
		Budget:        m.Budget,
		SettleTimeout: m.Budget.TTL,
		Journal:       fmt.Sprint("journal-", m.index),
		BootID:        fmt.Sprint("boot-", m.boots),
		LockFile:      lease.LockFile{Device: 1, Inode: uint64(m.index)},
		Nonce:         fmt.Sprintf("nonce-%d-%d", m.index, m.starts),
		Seed:          [32]byte{byte(m.index), byte(m.starts)},
		Grace:         m.Grace,
	}
	if m.off.LockFile {
		cfg.LockFile.Inode = 0
	}
	m.process = startProcess(m, cfg)
}

func (m *machine) nextCaller() node.Start {
	m.asked++
	return node.Start{
		Keys: []ownership.Key{m.holdKey(m.asked)},
		Request: node.Request{
			ScopeRequest: node.ScopeRequest{Scope: must(scope.Parse(scopeName))},
			Wait:         m.Wait,
			IsController: m.HasControllers,
			Holder:       lease.Holder{Kind: lease.HolderRun, ID: fmt.Sprintf("job-%d-%d", m.index, m.asked)},
		},
	}
}

func (m *machine) holdKey(caller byte) ownership.Key { return ownership.Key{byte(m.index), caller} }
