package leader_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestServer_ReadsAndRenewsOverHTTP2(t *testing.T) {
	f := setup(t)
	c := f.startController("a")
	c.lead()
	for _, r := range []request{{Method: "GET", URL: pods}, leaseRequest("a")} {
		f.handleNext(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Proto) })
		require.Contains(t, c.send(r).Body, "HTTP/2.0", "only that protocol has pings")
	}
}
