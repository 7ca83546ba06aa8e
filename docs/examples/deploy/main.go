package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

func main() {
	if err := deploy(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func deploy(ctx context.Context) error {
	sidecar, err := client.Dial("") // finds the sidecar as the command does
	if err != nil {
		return err
	}
	defer sidecar.Close()
	prod, err := scope.Parse("acme/environment:prod")
	if err != nil {
		return err
	}
	hold, err := sidecar.Acquire(ctx, prod, client.Wait(10*time.Minute))
	if err != nil {
		return err
	}
	work := apply(hold)
	_, err = hold.Release(ctx) // also returns the number of unknown outcomes
	return errors.Join(work, err)
}

func apply(hold *client.Hold) error {
	plans, err := hold.HTTPClient("plans") // the sidecar replaces the host and adds the token
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(hold.Context(), http.MethodPut, "http://plans/plans/prod", strings.NewReader("v41"))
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
