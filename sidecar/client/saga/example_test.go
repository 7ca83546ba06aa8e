package saga_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
	"github.com/forgeyard/concurrency/sidecar/client/saga"
)

// A release goes to two sites at once, or to none. Each site has a sidecar on this machine.
func Example() {
	sites := saga.Domains{"east": connectToSite("east"), "west": connectToSite("west")}
	places := []saga.Place{parsePlace("east", "acme/environment:us-prod"), parsePlace("west", "acme/environment:eu-prod")}

	held, err := sites.Acquire(context.Background(), saga.Request{
		Places: places,
		Within: time.Minute,
		Holder: lease.Holder{Kind: lease.HolderRelease, ID: "web-42"},
	})
	if err != nil {
		log.Fatal(err)
	}
	work := held.Context() // pass it to all work: it ends when either site is lost
	for _, place := range places {
		hold, err := held.Of(place)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(place, "is owned with epoch", hold.Token(), work.Err())
	}
	unknown, err := held.Release(context.Background())
	fmt.Println("released; effects of unknown outcome:", unknown, err)
}

func connectToSite(name string) saga.Domain {
	authority, err := operator.Connect("/etc/forgeyard/" + name + ".yaml")
	if err != nil {
		log.Fatal(err)
	}
	sidecar, err := client.Dial("/run/forgeyard-sidecar-" + name + "/local.sock")
	if err != nil {
		log.Fatal(err)
	}
	return saga.Domain{Authority: authority, Sidecar: sidecar}
}

func parsePlace(site, name string) saga.Place {
	s, err := scope.Parse(name)
	if err != nil {
		log.Fatal(err)
	}
	return saga.Place{Domain: site, Scope: s}
}
