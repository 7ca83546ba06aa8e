package saga_test

import (
	"log"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/operator"
	"github.com/forgeyard/concurrency/sidecar/client/saga"
)

// Each site has an authority and a sidecar on this machine.
func ExampleDomain() {
	authority, err := operator.Connect("/etc/forgeyard/east.yaml")
	if err != nil {
		log.Fatal(err)
	}
	sidecar, err := client.Dial("/run/forgeyard-sidecar-east/local.sock")
	if err != nil {
		log.Fatal(err)
	}
	east := saga.Domain{Authority: authority, Sidecar: sidecar}

	_ = saga.Domains{"east": east}
}
