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
	sidecar.Lead(ctx, shop, client.RepeatEvery(time.Second, reconcile))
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
