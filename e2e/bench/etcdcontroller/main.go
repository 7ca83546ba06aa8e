package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/forgeyard/concurrency/shared/guard"
)

type controller struct {
	etcd   *clientv3.Client
	plans  string
	shards int
	ttl    int
}

func main() {
	var c controller
	address := flag.String("etcd", "", "address of etcd")
	flag.StringVar(&c.plans, "plans", "", "URL of the provider")
	flag.IntVar(&c.shards, "shards", 0, "number of shards")
	flag.IntVar(&c.ttl, "ttl", 0, "TTL of the session in seconds")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var err error
	c.etcd, err = clientv3.New(clientv3.Config{Endpoints: []string{*address}})
	if err != nil {
		log.Fatal(err)
	}
	defer c.etcd.Close()

	for ctx.Err() == nil {
		if err := c.runSession(ctx); err != nil {
			log.Print(err)
		}
		sleep(ctx, time.Second)
	}
}

// runSession serves shards until the session or ctx ends. Closing the session releases all its locks.
func (c *controller) runSession(ctx context.Context) error {
	session, err := concurrency.NewSession(c.etcd, concurrency.WithTTL(c.ttl))
	if err != nil {
		return err
	}
	work, cancel := context.WithCancel(session.Ctx())
	defer cancel()
	stopWatching := context.AfterFunc(ctx, cancel)
	defer stopWatching()

	var workers sync.WaitGroup
	for shard := range c.shards {
		workers.Go(func() {
			for work.Err() == nil {
				if err := c.serve(work, session, shard); err != nil {
					log.Printf("shard %d: %v", shard, err)
				}
				sleep(work, time.Second)
			}
		})
	}
	workers.Wait()
	return session.Close()
}

// serve waits for a shard, and reconciles it until ctx ends.
func (c *controller) serve(ctx context.Context, session *concurrency.Session, shard int) error {
	lock := concurrency.NewMutex(session, fmt.Sprint("/shards/", shard))
	if err := lock.Lock(ctx); err != nil {
		return err
	}
	for ctx.Err() == nil {
		if err := c.reconcile(ctx, shard, lock.Header().Revision); err != nil {
			log.Printf("shard %d: %v", shard, err)
		}
		sleep(ctx, 3*time.Second)
	}
	return nil
}

func (c *controller) reconcile(ctx context.Context, shard int, token int64) error {
	url := fmt.Sprintf("%s/plans/%d", c.plans, shard)
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, strings.NewReader("v41"))
	if err != nil {
		return err
	}
	req.Header.Set(guard.HeaderToken, strconv.FormatInt(token, 10))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 300 {
		return fmt.Errorf("plans responded %s", resp.Status)
	}
	return nil
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
