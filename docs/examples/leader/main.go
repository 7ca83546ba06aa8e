package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	sidecar, err := client.Dial("")
	if err != nil {
		log.Fatal(err)
	}
	defer sidecar.Close()
	shop, err := scope.Parse("acme/custom:shop")
	if err != nil {
		log.Fatal(err)
	}
	repeat(ctx, func() error { return lead(ctx, sidecar, shop) })
}

// lead waits for the scope, and reconciles until the lease is lost or ctx ends.
func lead(ctx context.Context, sidecar *client.Client, shop scope.Scope) error {
	hold, err := sidecar.Acquire(ctx, shop, client.Wait(time.Hour), client.Patient())
	if err != nil {
		return err
	}
	log.Printf("leading with token %d", hold.Token())
	work, cancel := context.WithCancel(hold.Context())
	defer cancel()
	stopWatching := context.AfterFunc(ctx, cancel)
	defer stopWatching()

	repeat(work, func() error { return reconcile(work, hold) })

	release, cancelRelease := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancelRelease()
	_, err = hold.Release(release)
	return err
}

func reconcile(ctx context.Context, hold *client.Hold) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	plans, err := hold.HTTPClient("plans")
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://plans/plans/shop", strings.NewReader("v41"))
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

// repeat calls step, with pauses of a second, until ctx ends.
func repeat(ctx context.Context, step func() error) {
	for ctx.Err() == nil {
		if err := step(); err != nil {
			log.Print(err)
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
}
