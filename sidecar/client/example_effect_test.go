package client_test

import (
	"context"
	"fmt"
	"log"
	"os/exec"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// A controller that pushes a tag declares the push, which no proxy sees.
func ExampleHold_Begin() {
	e := &example{}
	defer e.close()
	sidecar := sidecartest.Start(e, sidecartest.Options{})
	c, err := client.Dial(sidecar.Socket)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx := context.Background()
	hold, err := c.Acquire(ctx, mustParse("acme/release-channel:stable"))
	if err != nil {
		log.Fatal(err)
	}

	push, err := hold.Begin(ctx, client.Undertaking{Provider: "git", Operation: "push", Key: "v1.2", Safety: effect.Idempotent})
	if err != nil {
		log.Fatal(err)
	}
	if push.State == effect.Started { // another state is the stored outcome of the key
		outcome, reason := effect.Succeeded, ""
		if err := exec.CommandContext(hold.Context(), "git", "version").Run(); err != nil { // your push
			outcome, reason = effect.Unknown, err.Error() // part of it may have been done
		}
		err = push.Finish(ctx, outcome, reason)
	}

	fmt.Println(push.Operation, err)
	_, err = hold.Release(ctx)
	fmt.Println(err)
	// Output:
	// push <nil>
	// <nil>
}
