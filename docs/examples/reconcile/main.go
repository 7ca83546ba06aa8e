package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"log"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const objects, passes = 200, 5

func main() {
	prefix := flag.String("prefix", "acme/custom:object-", "start of the scope of each object; empty: take no leases")
	flag.Parse()
	sidecar, err := client.Dial("")
	if err != nil {
		log.Fatal(err)
	}
	defer sidecar.Close()
	for pass := range passes {
		began := clock.System().Mono()
		for i := range objects {
			if *prefix == "" {
				reconcileObject(i)
			} else if err := reconcileUnderLease(context.Background(), sidecar, *prefix, i); err != nil {
				log.Fatal(err)
			}
		}
		fmt.Printf("pass %d: %d objects in %s\n", pass+1, objects, (clock.System().Mono() - began).Round(10*time.Microsecond))
	}
}

// reconcileUnderLease is the same with and without delegation: only the policy of the scope differs.
func reconcileUnderLease(ctx context.Context, sidecar *client.Client, prefix string, object int) error {
	s, err := scope.Parse(fmt.Sprint(prefix, object))
	if err != nil {
		return err
	}
	hold, err := sidecar.Acquire(ctx, s, client.Wait(time.Minute), client.As(lease.HolderController, "objects"))
	if err != nil {
		return err
	}
	reconcileObject(object)
	unknown, err := hold.Release(ctx)
	if unknown > 0 {
		err = errors.Join(err, fmt.Errorf("%s: %d writes have an unknown outcome", s, unknown))
	}
	return err
}

func reconcileObject(object int) { _ = sha256.Sum256(fmt.Append(nil, object)) }
