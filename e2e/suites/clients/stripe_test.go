package clients_test

import (
	"net/http"
	"testing"
)

func TestClientsOfStripeWorkAndAreFenced(t *testing.T) { tryAll(t, stripeClients()) }

func stripeClients() []client {
	return []client{{
		program: libraryProgram("stripe-go", "github.com/stripe/stripe-go/v87"),
		nightly: true,
		way:     ownAddress, // the library refuses an address with a path
		server: server{
			program: program{"stripe-mock", []string{"stripe-mock"}, `go version -m "$(command -v stripe-mock)" | grep -w mod`},
			profile: "stripe",
			start:   startStripeMock,
		},
		commands: []command{
			{kind: fenced, name: "Customers.Create", script: "libraries stripe create", prints: "cus_"},
			{kind: fenced, name: "Customers.Update", script: "libraries stripe update", prints: "renamed"},
			{kind: unfenced, name: "Customers.Retrieve", script: "libraries stripe retrieve", prints: "cus_"},
			{kind: unfenced, name: "Customers.List", script: "libraries stripe list", prints: "cus_"},
			{kind: fenced, name: "Payouts.Create (twice with one key)", script: "libraries stripe payout; libraries stripe payout", prints: "payout of 1200\npayout of 1200"},
			{kind: fenced, name: "Customers.Delete", script: "libraries stripe delete", prints: "deleted true"},
		},
	}}
}

// startStripeMock runs Stripe's own mock. It checks requests against the OpenAPI document, and keeps no state.
func startStripeMock(s *site) http.Handler {
	address := randomLoopbackAddress()
	mock := s.startServer("stripe-mock", "-http-addr", address, "-https-addr", randomLoopbackAddress())
	s.waitUntilReady(mock, "http://"+address+"/v1/balance", http.Header{"Authorization": {"Bearer sk_test_dummy"}})
	return passTo("http", address)
}
