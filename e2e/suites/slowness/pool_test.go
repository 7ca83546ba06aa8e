package slowness_test

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
)

const (
	// poolSize is the default of store.max_conns.
	poolSize = 8
	readers  = 2 * poolSize
	// explainURL reads the table audit, which no renewal needs.
	explainURL = "https://localhost:7401/v1/concurrency/explain?scope=" + scopePrefix + "quiet"
)

// busyPool fills the replica's pool with reads of operators. A lock on the table audit makes each of them slow.
type busyPool struct {
	team    *team
	stop    context.CancelFunc
	running sync.WaitGroup
	delayed atomic.Int64
}

func newBusyPool(m *team) injector {
	p := &busyPool{team: m, stop: func() {}}
	m.t.Cleanup(func() { p.setDelay(0) })
	return p
}

func (p *busyPool) setDelay(d time.Duration) {
	p.stop()
	p.running.Wait()
	if d == 0 {
		return
	}
	t := p.team.t
	ctx, stop := context.WithCancel(t.Context())
	p.stop = stop
	locker, err := pgx.Connect(ctx, p.team.postgres.URL("postgres"))
	require.NoError(t, err)
	p.running.Go(func() {
		defer locker.Close(context.WithoutCancel(ctx))
		for ctx.Err() == nil {
			err := p.lockAudit(ctx, locker, d)
			if ctx.Err() == nil && !assert.NoError(t, err) {
				return
			}
		}
	})

	ca := p.team.readCA()
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca}, MaxIdleConnsPerHost: readers}}
	for range readers {
		p.running.Go(func() { readUntilStopped(ctx, client) })
	}
}

// provoke cuts the sidecar's connection, because a registration needs the pool more than a heartbeat does.
func (p *busyPool) provoke() { p.team.nodeLink.Cut() }

// countDelayed counts the queries that waited for the lock while they used at least half of the pool.
func (p *busyPool) countDelayed() int { return int(p.delayed.Load()) }

// lockAudit holds the lock for d. The queries that have waited get their turn before the next call gets it.
func (p *busyPool) lockAudit(ctx context.Context, locker *pgx.Conn, d time.Duration) error {
	if _, err := locker.Exec(ctx, "BEGIN; LOCK TABLE audit"); err != nil {
		return err
	}
	mostWaiting := 0
	for left := d; left > 0; left -= time.Second {
		if err := clock.Wait(ctx, clock.System(), time.Second); err != nil {
			return err
		}
		var waiting int
		err := locker.QueryRow(ctx, "SELECT count(*) FROM pg_locks WHERE relation = 'audit'::regclass AND NOT granted").Scan(&waiting)
		if err != nil {
			return err
		}
		if waiting >= poolSize/2 && waiting > mostWaiting {
			p.delayed.Add(int64(waiting - mostWaiting))
			mostWaiting = waiting
		}
	}
	_, err := locker.Exec(ctx, "COMMIT")
	return err
}

// readUntilStopped ignores the responses: the replica may reject a read to protect its nodes.
func readUntilStopped(ctx context.Context, client *http.Client) {
	token := readAdminToken()
	for clock.Wait(ctx, clock.System(), time.Second/2) == nil {
		request, _ := http.NewRequestWithContext(ctx, http.MethodGet, explainURL, nil) // the URL is valid
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := client.Do(request)
		if err == nil {
			_, _ = io.Copy(io.Discard, response.Body)
			response.Body.Close()
		}
	}
}
