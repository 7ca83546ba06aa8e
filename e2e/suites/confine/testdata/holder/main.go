// Command holder holds the scope in its first argument, and then creates the file in the second one.
package main

import (
	"context"
	"log"
	"os"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

func main() {
	sidecar, err := client.Dial("")
	check(err)
	s, err := scope.Parse(os.Args[1])
	check(err)
	hold, err := sidecar.Acquire(context.Background(), s)
	check(err)
	check(os.WriteFile(os.Args[2], nil, 0o644))
	<-hold.Context().Done()
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
