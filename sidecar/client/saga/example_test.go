package saga_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client/saga"
)

// example stands in for the test that an example has not got.
type example struct{ cleanups []func() }

func (e *example) Cleanup(f func())          { e.cleanups = append(e.cleanups, f) }
func (e *example) Errorf(f string, a ...any) { log.Printf(f, a...) }
func (e *example) Fail()                     {}
func (e *example) FailNow()                  { panic("example failed") }
func (e *example) Failed() bool              { return false }
func (e *example) Helper()                   {}
func (e *example) Logf(string, ...any)       {}
func (e *example) Name() string              { return "example" }

// close runs the cleanups, the last first.
func (e *example) close() {
	for i := len(e.cleanups) - 1; i >= 0; i-- {
		e.cleanups[i]()
	}
}

// A release goes to two sites at once, or to none. Each has an authority of its
// own, a sidecar of it on this machine, and scopes that the other one does not own.
func Example() {
	e := &example{}
	defer e.close()
	// A program makes each of them of operator.Connect("/etc/forgeyard/east.yaml")
	// and client.Dial("/run/forgeyard-sidecar-east/local.sock").
	sites := saga.Domains{"east": newDomain(e).Domain, "west": newDomain(e).Domain}
	east, west := place("east", "us-prod"), place("west", "eu-prod")

	held, err := sites.Acquire(context.Background(), saga.Request{
		Places: []saga.Place{west, east},
		Within: time.Minute,
		Holder: lease.Holder{Kind: lease.HolderRelease, ID: "web-42"},
	})
	if err != nil {
		log.Fatal(err)
	}
	work := held.Context() // pass it to all work: it ends when either site is lost
	for _, site := range []saga.Place{east, west} {
		hold, err := held.Of(site)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(site, "owned with epoch", hold.Token(), work.Err())
	}
	unknown, err := held.Release(context.Background())
	fmt.Println("released; effects of unknown outcome:", unknown, err)
	// Output:
	// acme/environment:us-prod in east owned with epoch 1099511627777 <nil>
	// acme/environment:eu-prod in west owned with epoch 1099511627777 <nil>
	// released; effects of unknown outcome: 0 <nil>
}
