package model

import (
	"slices"

	"github.com/forgeyard/concurrency/e2e/model/memo"
)

// World is one state of the authority, the machines and the network. It is a value: a move returns
// another one. All worlds that come from one call of New must be used by one goroutine.
type World struct {
	cfg *Config
	components
	net []packet
}

type components struct {
	authority *memo.State[Move, decision, authorityView]
	machines  [maxNodes]*memo.State[Move, []*request, machineView]
}

// New returns a world in which no sidecar runs yet. It panics if the authority refuses cfg.
func New(cfg Config) World {
	w := World{cfg: &cfg,
		authority: memo.Start(newAuthority(&cfg))}
	for i := range cfg.Nodes {
		w.machines[i] = memo.Start(newMachine(&cfg, i))
	}
	return w
}

// Do makes a move. The error is a broken property.
func (w World) Do(m Move) (World, error) {
	w.net = slices.Clone(w.net)
	d := w.applyMove(m)
	return w, w.checkProperties(d)
}

// Pending lists what has begun and may happen next: deliveries, the oldest first, writes and ends of calls.
func (w World) Pending() []Move { return w.appendPending(nil) }

func (w *World) appendPending(moves []Move) []Move {
	for _, p := range w.net {
		moves = append(moves, Move{Verb: Deliver, Node: p.request.node, packet: p})
	}
	for i := range w.cfg.Nodes {
		moves = append(moves, w.machines[i].View.pending...)
	}
	return moves
}

// applyMove makes a move in place.
func (w *World) applyMove(m Move) (d decision) {
	switch {
	case m.Verb == Pass:
		for i := range w.cfg.Nodes {
			w.onMachine(i, m)
		}
		w.authority, d = w.authority.Apply(m)
	case m.packet.request != nil:
		d = w.deliverPacket(m.Verb, m.packet)
	case m.Verb == Copy:
		m.cache = w.machines[0].View.cache
		fallthrough
	case m.Verb >= Ask:
		w.onMachine(m.Node, m)
	default:
		w.authority, d = w.authority.Apply(m)
	}
	if d.pushed.response != nil {
		w.net = append(w.net, d.pushed)
	}
	w.net = slices.DeleteFunc(w.net, w.reachesNobody)
	return d
}

func (w *World) onMachine(i int, m Move) {
	var sent []*request
	w.machines[i], sent = w.machines[i].Apply(m)
	for _, q := range sent {
		w.net = append(w.net, packet{request: q})
	}
}

func (w *World) deliverPacket(v Verb, p packet) (d decision) {
	i := slices.Index(w.net, p)
	if v != Repeat {
		w.net = slices.Delete(w.net, i, i+1)
	}
	switch {
	case v == Lose:
	case p.response != nil:
		w.onMachine(p.request.node, Move{Verb: Deliver, packet: p})
	default:
		w.authority, d = w.authority.Apply(Move{Verb: Deliver, packet: packet{request: p.request.wire}})
		w.net = append(w.net, packet{p.request, d.response})
	}
	return d
}

// reachesNobody reports whether p is a response on a connection that has ended. Its requests still arrive.
func (w *World) reachesNobody(p packet) bool {
	return p.response != nil && p.request.number != w.machines[p.request.node].View.connection
}
