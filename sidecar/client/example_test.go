package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// A deployer acquires its environment, sends one fenced write, and releases.
func Example() {
	c, err := client.Dial("") // the sidecar of this machine
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	prod, err := scope.Parse("acme/environment:prod")
	if err != nil {
		log.Fatal(err)
	}
	hold, err := c.Acquire(context.Background(), prod, client.Wait(10*time.Minute), client.As(lease.HolderDeployment, "web-42"))
	if busy, isBusy := errors.AsType[*client.BusyError](err); isBusy {
		log.Fatal("the scope is held on the node ", busy.Holder.Node)
	}
	if err != nil {
		log.Fatal(err)
	}

	tracker, err := hold.HTTPClient("tracker")
	if err != nil {
		log.Fatal(err)
	}
	resp, err := tracker.Post("https://tracker.example/deployments", "application/json", strings.NewReader(`{"plan":2}`))
	if err != nil {
		log.Fatal(err)
	}
	resp.Body.Close()

	unknown, err := hold.Release(context.Background())
	fmt.Println("released; effects of unknown outcome:", unknown, err)
}

// A controller that knows its provider reconciles what other jobs have left behind.
func ExampleClient_WatchBlocked() {
	c, err := client.Dial("")
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	log.Print(c.WatchBlocked(ctx, []scope.Kind{scope.Environment}, func(blocked []lease.Record) error {
		for _, r := range blocked {
			if err := reconcile(ctx, c, r.Scope); err != nil {
				return err
			}
		}
		return nil
	}))
}

// reconcile resolves each effect of unknown outcome, and reopens the scope.
func reconcile(ctx context.Context, c *client.Client, s scope.Scope) error {
	hold, err := c.Acquire(ctx, s, client.ToReconcile())
	if err != nil {
		return err // another controller has it, or it was reopened meanwhile
	}
	left, err := c.Evidence(ctx, s) // under the lease, nobody adds to it
	if err != nil {
		return err
	}
	for _, l := range left.Effects {
		if !l.Unresolved() {
			continue
		}
		if err := hold.Resolve(ctx, findOutcome(l.Effect)); err != nil {
			return err
		}
	}
	if err := hold.Reopen(ctx, "every plan of the scope was compared"); err != nil {
		return err
	}
	_, err = hold.Release(ctx)
	return err
}

// findOutcome is where your controller asks its provider.
func findOutcome(e effect.Effect) lease.Resolution {
	return lease.Resolution{Effect: e.ID, Outcome: effect.Succeeded, Seen: "the provider has plan 7"}
}
