// Guards serves the guards for HTTP, gRPC and Terraform on descriptor 3. It is built against this tree and
// against the previous release. Its arguments are the file for states, and the authority's public keys or "".
package main

import (
	"log"
	"net"
	"net/http"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/grpcguard"
	"github.com/forgeyard/concurrency/shared/guard/signed"
	"github.com/forgeyard/concurrency/shared/guard/tfstate"
)

func main() { log.Fatal(serve(os.Args[1], os.Args[2])) }

func serve(stateFile, publicKeys string) error {
	var checks []guard.Check
	if publicKeys != "" {
		keys, err := signed.ParseKeys([]byte(publicKeys))
		if err != nil {
			return err
		}
		checks = append(checks, signed.Verifier{Keys: func() signed.Keys { return keys }, Clock: clock.System()}.Check)
	}
	states, err := tfstate.Open(stateFile, nil, checks...)
	if err != nil {
		return err
	}
	interceptor := &grpcguard.Interceptor{Guard: guard.New(guard.NewMemory()), Checks: checks}
	calls := grpc.NewServer(grpc.ChainUnaryInterceptor(interceptor.Unary))
	calls.RegisterService(describeRollouts(), health.NewServer())
	accept := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})

	mux := http.NewServeMux()
	mux.Handle("/plans/", guard.Handler(guard.New(guard.NewMemory()), accept, nil, checks...))
	mux.Handle("/shop.Rollouts/", calls)
	mux.Handle("/acme/", states)
	listener, err := net.FileListener(os.NewFile(3, "listener"))
	if err != nil {
		return err
	}
	server := &http.Server{Handler: mux, Protocols: &http.Protocols{}}
	server.Protocols.SetUnencryptedHTTP2(true)
	return server.Serve(listener)
}

// describeRollouts renames the health service, so that a sidecar takes its calls for writes.
func describeRollouts() *grpc.ServiceDesc {
	service := healthpb.Health_ServiceDesc
	service.ServiceName = "shop.Rollouts"
	return &service
}
