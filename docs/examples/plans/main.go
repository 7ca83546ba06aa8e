package main

import (
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"

	"github.com/forgeyard/concurrency/shared/guard"
)

func main() {
	address := flag.String("listen", "127.0.0.1:8080", "address to listen on")
	flag.Parse()
	marks, err := guard.Open("marks.db") // keeps the highest tokens across restarts
	if err != nil {
		log.Fatal(err)
	}
	plans := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Printf("%s %q with token %s\n", r.Method, r.URL.Path, r.Header.Get(guard.HeaderToken))
		w.WriteHeader(http.StatusNoContent)
	})
	report := func(err error) { log.Printf("two leases have one token: %v", err) }
	listener, err := net.Listen("tcp", *address)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("plans listens on http://%s\n", listener.Addr())
	log.Fatal(http.Serve(listener, guard.Handler(guard.New(marks), plans, report)))
}
