package main

import (
	"context"
	"fmt"

	"github.com/stripe/stripe-go/v87"
)

func callStripe(ctx context.Context, call string) (string, error) {
	address, err := requiredEnv("FORGEYARD_ADDR_SERVICE")
	if err != nil {
		return "", err
	}
	backends := stripe.NewBackendsWithConfig(&stripe.BackendConfig{
		URL:             new("http://" + address),
		EnableTelemetry: new(false),
		LeveledLogger:   &stripe.LeveledLogger{Level: stripe.LevelNull},
	})
	client := stripe.NewClient("sk_test_dummy", stripe.WithBackends(backends))
	switch call {
	case "create":
		return describeCustomer(client.V1Customers.Create(ctx, &stripe.CustomerCreateParams{Name: new("shop")}))
	case "update":
		return describeCustomer(client.V1Customers.Update(ctx, "cus_1", &stripe.CustomerUpdateParams{Name: new("renamed")}))
	case "retrieve":
		return describeCustomer(client.V1Customers.Retrieve(ctx, "cus_1", nil))
	case "delete":
		return describeCustomer(client.V1Customers.Delete(ctx, "cus_1", nil))
	case "list":
		for first, err := range client.V1Customers.List(ctx, &stripe.CustomerListParams{}).All(ctx) {
			return describeCustomer(first, err)
		}
		return "nobody", nil
	case "payout":
		params := &stripe.PayoutCreateParams{Amount: new(int64(1200)), Currency: new("eur")}
		params.SetIdempotencyKey("payout-of-december")
		payout, err := client.V1Payouts.Create(ctx, params)
		if err != nil {
			return "", err
		}
		return fmt.Sprint("payout of ", payout.Amount), nil
	}
	return "", unknownCallError(call)
}

func describeCustomer(c *stripe.Customer, err error) (string, error) {
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s, named %q, deleted %t", c.ID, c.Name, c.Deleted), nil
}
