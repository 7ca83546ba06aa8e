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
	var db *sql.DB
	if url := os.Getenv("DATABASE_URL"); url != "" {
		if db, err = sql.Open("pgx", url); err != nil {
			log.Fatal(err)
		}
		db.SetMaxOpenConns(4)
		db.SetMaxIdleConns(4)
	}

	holder := client.As(lease.HolderController, fmt.Sprint("shop-", *replica))
	var workers sync.WaitGroup
	for shard := range shards {
		name, err := scope.Parse(fmt.Sprintf("acme/custom:shard-%d", shard))
		if err != nil {
			log.Fatal(err)
		}
		mode := lease.ModeQueue
		if shard%replicas == *replica {
			mode = lease.ModeCancelPrevious
		}
		work := client.RepeatEvery(3*time.Second, func(ctx context.Context, hold *client.Hold) error {
			return reconcile(ctx, db, hold, shard)
		})
		workers.Go(func() { sidecar.Lead(ctx, name, work, holder, client.Mode(mode)) })
	}
	workers.Wait()
}

// reconcile has a timeout, so that a call without a response does not stop the shard.
func reconcile(ctx context.Context, db *sql.DB, hold *client.Hold, shard int) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := putPlan(ctx, hold, shard); err != nil {
		return err
	}
	if db == nil {
		return nil
	}
	return recordPlan(ctx, db, hold, shard)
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

func recordPlan(ctx context.Context, db *sql.DB, hold *client.Hold, shard int) error {
	const (
		limits = `SET LOCAL idle_in_transaction_session_timeout = '5s'; SET LOCAL statement_timeout = '5s'`
		fence  = `SELECT forgeyard.fence($1, $2, $3)`
		write  = `INSERT INTO applied VALUES ($1, 'v41') ON CONFLICT (shard) DO UPDATE SET plan = excluded.plan`
	)
	tx, err := db.BeginTx(ctx, nil)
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
