package shards

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/guard"
)

// owner is the replica that has written to a shard with the highest token.
type owner struct {
	replica    int
	token      uint64
	firstWrite time.Time
	lastWrite  time.Time // zero if nobody has written to the shard
}

// provider serves PUT /plans/{shard}. Each replica has an address of its own, which tells who writes.
type provider struct {
	servers [Replicas]*httptest.Server

	mu          sync.Mutex
	owners      [Count]owner
	staleWrites int
}

func startProvider() *provider {
	p := &provider{}
	for replica := range Replicas {
		mux := http.NewServeMux()
		mux.HandleFunc("PUT /plans/{shard}", func(w http.ResponseWriter, r *http.Request) { p.serveWrite(w, r, replica) })
		p.servers[replica] = httptest.NewServer(mux)
	}
	return p
}

func (p *provider) stopServer() {
	for _, s := range p.servers {
		s.Close()
	}
}

func (p *provider) serveWrite(w http.ResponseWriter, r *http.Request, replica int) {
	shard, err := strconv.Atoi(r.PathValue("shard"))
	if err != nil || shard < 0 || shard >= Count {
		http.NotFound(w, r)
		return
	}
	token, err := strconv.ParseUint(r.Header.Get(guard.HeaderToken), 10, 64)
	if err != nil {
		http.Error(w, "read token: "+err.Error(), http.StatusBadRequest)
		return
	}
	p.recordWrite(time.Now(), shard, replica, token)
}

func (p *provider) recordWrite(now time.Time, shard, replica int, token uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := &p.owners[shard]
	switch {
	case token > o.token:
		*o = owner{replica: replica, token: token, firstWrite: now, lastWrite: now}
	case token == o.token && replica == o.replica:
		o.lastWrite = now
	default:
		p.staleWrites++
	}
}

func (p *provider) listOwners() [Count]owner {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.owners
}

func (p *provider) countStaleWrites() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.staleWrites
}

// countShards returns how many shards each replica owns.
func (p *provider) countShards() (counts [Replicas]int) {
	for _, o := range p.listOwners() {
		counts[o.replica]++
	}
	return counts
}
