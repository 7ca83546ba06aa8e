package main

import (
	"crypto/subtle"
	"log"
	"net/http"
	"os"

	"github.com/forgeyard/concurrency/shared/guard/tfstate"
)

func main() {
	report := func(err error) { log.Printf("two leases have one token: %v", err) }
	states, err := tfstate.Open("states.db", report)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe("127.0.0.1:8090", withPassword(os.Getenv("STATES_PASSWORD"), states)))
}

// withPassword protects the states, which contain secrets. Reading needs no token.
func withPassword(password string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, given, _ := r.BasicAuth()
		if password == "" || subtle.ConstantTimeCompare([]byte(given), []byte(password)) != 1 {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}
