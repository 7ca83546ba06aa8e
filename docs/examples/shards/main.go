package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const (
	replicas = 3
	shards   = 200
)

type controller struct {
	sidecar *client.Client
	name    string
	db      *sql.DB
}

func main() {
	replica := flag.Int("replica", 0, "number of this replica")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	sidecar, err := client.Dial("")
	if err != nil {
		log.Fatal(err)
	}
	defer sidecar.Close()
	c := &controller{sidecar: sidecar, name: fmt.Sprint("shop-", *replica)}
	if url := os.Getenv("DATABASE_URL"); url != "" {
		if c.db, err = sql.Open("pgx", url); err != nil {
			log.Fatal(err)
		}
		c.db.SetMaxOpenConns(4)
		c.db.SetMaxIdleConns(4)
	}

	var workers sync.WaitGroup
	for shard := range shards {
		mode := lease.ModeQueue
		if shard%replicas == *replica {
			mode = lease.ModeCancelPrevious
		}
		workers.Go(func() {
			for ctx.Err() == nil {
				if err := c.serve(ctx, shard, mode); err != nil {
					log.Printf("shard %d: %v", shard, err)
				}
				sleep(ctx, time.Second)
			}
		})
	}
	workers.Wait()
}

// serve waits for a shard, and reconciles it until it is lost or superseded, or ctx ends.
func (c *controller) serve(ctx context.Context, shard int, mode lease.Mode) error {
	name, err := scope.Parse(fmt.Sprintf("acme/custom:shard-%d", shard))
	if err != nil {
		return err
	}
	holder := client.As(lease.HolderController, c.name)
	// Patient also waits while the scope is closed, for example by an operator.
	hold, err := c.sidecar.Acquire(ctx, name, holder, client.Mode(mode), client.Wait(time.Hour), client.Patient())
	if err != nil {
		return err
	}
	log.Printf("shard %d: serving with token %d", shard, hold.Token())
	work, cancel := context.WithCancel(hold.Context())
	defer cancel()
	stopWatching := context.AfterFunc(ctx, cancel)
	defer stopWatching()

	for work.Err() == nil {
		if err := c.reconcile(work, hold, shard); err != nil {
			log.Printf("shard %d: %v", shard, err)
		}
		sleep(work, 3*time.Second)
	}
	release, cancelRelease := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancelRelease()
	_, err = hold.Release(release)
	return err
}

// reconcile has a timeout, so that a call without a response does not stop the shard.
func (c *controller) reconcile(ctx context.Context, hold *client.Hold, shard int) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := putPlan(ctx, hold, shard); err != nil {
		return err
	}
	if c.db == nil {
		return nil
	}
	return c.recordPlan(ctx, hold, shard)
}

func putPlan(ctx context.Context, hold *client.Hold, shard int) error {
	plans, err := hold.HTTPClient("plans")
	if err != nil {
		return err
	}
	url := fmt.Sprintf("http://plans/plans/%d", shard)
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, strings.NewReader("v41"))
	if err != nil {
		return err
	}
	resp, err := plans.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 300 {
		return fmt.Errorf("plans responded %s", resp.Status)
	}
	return nil
}

func (c *controller) recordPlan(ctx context.Context, hold *client.Hold, shard int) error {
	const (
		limits = `SET LOCAL idle_in_transaction_session_timeout = '5s'; SET LOCAL statement_timeout = '5s'`
		fence  = `SELECT forgeyard.fence($1, $2, $3)`
		write  = `INSERT INTO applied VALUES ($1, 'v41') ON CONFLICT (shard) DO UPDATE SET plan = excluded.plan`
	)
	tx, err := c.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.ExecContext(ctx, limits); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, fence, hold.Scope().String(), int64(hold.Token()), hold.Lease()); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, write, shard); err != nil {
		return err
	}
	return tx.Commit()
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
