package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func mustParse(text string) scope.Scope {
	s, err := scope.Parse(text)
	if err != nil {
		log.Fatal(err)
	}
	return s
}

// A deployment that needs an environment, its database and two runners takes all
// of them or none, and has a token for each.
func ExampleWith() {
	e := &example{}
	defer e.close()
	sidecar := sidecartest.Start(e, sidecartest.Options{})
	c, err := client.Dial(sidecar.Socket)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	prod := mustParse("acme/environment:prod")
	database := mustParse("acme/migration:billing")
	fleet := mustParse("acme/runner-fleet:big")

	hold, err := c.Acquire(context.Background(), prod, client.With(database, 0), client.With(fleet, 2), client.Wait(time.Hour))
	if err != nil {
		log.Fatal(err)
	}
	for _, s := range []scope.Scope{prod, database, fleet} {
		part, err := hold.Of(s)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(s, "token", part.Token(), "slots", part.Slots())
	}
	_, err = hold.Release(context.Background()) // all of them
	fmt.Println(err)
	// Output:
	// acme/environment:prod token 1099511627777 slots []
	// acme/migration:billing token 1099511627777 slots []
	// acme/runner-fleet:big token 1099511627777 slots [0 1]
	// <nil>
}

// The newest push of a branch replaces the one before: who is replaced hears of it
// by the hold's context, ends what runs, and releases.
func ExampleMode() {
	e := &example{}
	defer e.close()
	sidecar := sidecartest.Start(e, sidecartest.Options{})
	c, err := client.Dial(sidecar.Socket)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	group := mustParse("acme/workflow-group:shop-main")
	hold, err := c.Acquire(context.Background(), group, client.Mode(lease.ModeCancelPrevious), client.Wait(time.Hour), client.As(lease.HolderRun, "7"))
	if err != nil {
		log.Fatal(err)
	}
	sidecar.Authority.Enqueue(group, "8", lease.ModeCancelPrevious)

	<-hold.Context().Done() // pass this context to all work under the hold
	if superseded, ok := errors.AsType[*client.SupersededError](context.Cause(hold.Context())); ok {
		fmt.Println(superseded)
	}
	_, err = hold.Release(context.Background()) // run 8 goes on from here
	fmt.Println(err)
	// Output:
	// acme/workflow-group:shop-main is superseded by run:8: no new request is sent; release the scope when the current work has ended
	// <nil>
}

// Who waits is told whom he waits for, and who goes first.
func ExampleWait() {
	e := &example{}
	defer e.close()
	sidecar := sidecartest.Start(e, sidecartest.Options{})
	c, err := client.Dial(sidecar.Socket)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	prod := mustParse("acme/environment:prod")
	sidecar.Authority.Occupy(prod)

	said := false
	hold, err := c.Acquire(context.Background(), prod, client.Wait(time.Hour), client.OnEvent(func(e client.Event) {
		if e.State != ownership.Waiting || e.Place.Position == 0 || said {
			return
		}
		said = true
		fmt.Println("number", e.Place.Position, "behind", e.Successor.Holder.ID)
		go sidecar.Authority.Vacate(prod)
	}))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("owned with epoch", hold.Token())
	// Output:
	// number 1 behind web-42
	// owned with epoch 1099511627778
}
