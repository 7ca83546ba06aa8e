package relay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// Direction says which way bytes go.
type Direction int

// The directions.
const (
	ToServer Direction = iota
	ToClient
)

// Relay accepts on Addr and carries to its target.
type Relay struct {
	Addr string

	ln   net.Listener
	done sync.WaitGroup

	mu      sync.Mutex
	changed chan struct{} // closed and replaced at every change of the faults
	target  string
	delay   time.Duration
	silent  [2]bool
	losing  bool // the next answer of the server is lost and its connection cut
	lost    int
	refuses bool
	spoiled int
	conns   map[*pipe]struct{}
	age     int // rises when the open connections are forgotten
	closed  bool
}

// New listens on a free port of the loopback and carries to target.
func New(target string) (*Relay, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen for relay: %w", err)
	}
	r := &Relay{Addr: ln.Addr().String(), ln: ln, target: target, changed: make(chan struct{}), conns: map[*pipe]struct{}{}}
	r.done.Add(1)
	go r.acceptConnections()
	return r, nil
}

// Close ends every connection.
func (r *Relay) Close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.ln.Close()
	r.Cut()
	r.done.Wait()
}

// Target sends later connections elsewhere.
func (r *Relay) Target(addr string) { r.updateState(func() { r.target = addr }) }

// Delay holds every byte up for d, both ways.
func (r *Relay) Delay(d time.Duration) { r.updateState(func() { r.delay = d }) }

// Silence stops or lets through what goes that way.
func (r *Relay) Silence(d Direction, silent bool) { r.updateState(func() { r.silent[d] = silent }) }

// Forget drops from now on what the open connections carry, and closes none of them.
// New ones work. So does a firewall that has lost its state.
func (r *Relay) Forget() { r.updateState(func() { r.age++ }) }

// LoseAnswer loses the next bytes that the server answers, and cuts that
// connection: what was asked has been done, and nobody learns it.
func (r *Relay) LoseAnswer() { r.updateState(func() { r.losing = true }) }

// Lost is how many answers were lost.
func (r *Relay) Lost() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lost
}

// Refuse ends the open connections, and from now on each new one at once.
func (r *Relay) Refuse() {
	r.updateState(func() { r.refuses = true })
	r.Cut()
}

// Spoiled counts how often bytes were held up or a connection was refused. A fault during which it
// has not risen has met no traffic.
func (r *Relay) Spoiled() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.spoiled
}

// Heal takes back every fault but the target.
func (r *Relay) Heal() {
	r.updateState(func() {
		r.delay = 0
		r.silent = [2]bool{}
		r.losing = false
		r.refuses = false
	})
}

// Cut ends the connections that are open.
func (r *Relay) Cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for p := range r.conns {
		p.close()
	}
}

func (r *Relay) updateState(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
	close(r.changed)
	r.changed = make(chan struct{})
}

func (r *Relay) acceptConnections() {
	defer r.done.Done()
	for {
		c, err := r.ln.Accept()
		if err != nil {
			return
		}
		r.done.Add(1)
		go r.relayConnection(c)
	}
}

// pipe is one connection through the relay.
type pipe struct {
	client, server net.Conn
	age            int // of the relay when the connection was opened
	ctx            context.Context
	cancel         context.CancelFunc
}

func (p *pipe) close() {
	p.cancel()
	p.client.Close()
	p.server.Close()
}

func (r *Relay) relayConnection(client net.Conn) {
	defer r.done.Done()
	r.mu.Lock()
	target := r.target
	r.mu.Unlock()
	server, err := net.DialTimeout("tcp", target, time.Second)
	if err != nil {
		client.Close()
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &pipe{client: client, server: server, ctx: ctx, cancel: cancel}
	defer p.close()
	r.mu.Lock()
	if r.closed || r.refuses {
		r.spoiled++
		r.mu.Unlock()
		return
	}
	r.conns[p] = struct{}{}
	p.age = r.age
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.conns, p)
	}()
	r.done.Go(func() {
		defer p.close()
		r.copyBytes(p, p.server, p.client, ToServer)
	})
	r.copyBytes(p, p.client, p.server, ToClient)
}

// chunk is the result of one read.
type chunk struct {
	data    []byte
	arrived time.Time
}

// maxChunksInFlight bounds how far the relay reads ahead in one direction.
const maxChunksInFlight = 64

// copyBytes reads on while earlier bytes wait, so that their delays do not add up.
func (r *Relay) copyBytes(p *pipe, to io.Writer, from io.Reader, d Direction) {
	chunks := make(chan chunk, maxChunksInFlight)
	r.done.Go(func() { r.readChunks(p, from, chunks) })
	for c := range chunks {
		if !r.waitToForward(p.ctx, d, c.arrived) {
			return
		}
		if _, err := to.Write(c.data); err != nil {
			return
		}
	}
}

func (r *Relay) readChunks(p *pipe, from io.Reader, chunks chan<- chunk) {
	defer close(chunks)
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if n > 0 && !r.isForgotten(p) {
			select {
			case chunks <- chunk{data: bytes.Clone(buffer[:n]), arrived: time.Now()}:
			case <-p.ctx.Done():
				return
			}
		}
		if err != nil {
			return
		}
	}
}

func (r *Relay) isForgotten(p *pipe) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return p.age != r.age
}

// errCut ends a connection whose answer is lost.
var errCut = errors.New("relay: answer lost")

// waitToForward waits until bytes may go that way; false ends the connection.
func (r *Relay) waitToForward(ctx context.Context, d Direction, arrived time.Time) bool {
	for {
		wait, changed, err := r.forwardingDelay(d)
		if err != nil {
			return false
		}
		switch {
		case wait == 0:
			return true
		case wait > 0:
			timer := time.NewTimer(time.Until(arrived.Add(wait)))
			defer timer.Stop()
			select {
			case <-timer.C:
				return true
			case <-ctx.Done():
				return false
			}
		}
		select { // silent
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// forwardingDelay returns 0 to go on, a delay, or -1 while that way is silent.
func (r *Relay) forwardingDelay(d Direction) (time.Duration, <-chan struct{}, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d == ToClient && r.losing {
		r.losing = false
		r.lost++
		return 0, nil, errCut
	}
	if r.silent[d] || r.delay > 0 {
		r.spoiled++
	}
	if r.silent[d] {
		return -1, r.changed, nil
	}
	return r.delay, nil, nil
}
