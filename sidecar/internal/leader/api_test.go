package leader_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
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

func TestServer_NamesARejectedWrite(t *testing.T) {
	f := setup(t)
	standby := f.startController("a")
	base := "http://" + f.settings.ProxyListen
	for name, r := range map[string]request{
		"POST " + pods:               {Method: "POST", URL: pods + "?token=hidden"},
		"PUT /machines/web":          {Method: "PUT", URL: base + "/cloud/machines/web?token=hidden"},
		"DELETE /keys/...":           {Method: "DELETE", URL: "https://cloud.test/keys/hidden0123456789ABCDEFGH", Proxy: f.settings.ProxyListen},
		`POST of the route "notify"`: {Method: "POST", URL: base + "/cloud/hooks/hidden"},
	} {
		refused := standby.send(r)
		f.requireRefusal(refused, 412, strings.ReplaceAll("("+name+")", `"`, `\"`))
		require.NotContains(t, refused.Body, "hidden")
		require.Equal(t, 1, f.logs.FilterMessage("effect refused").FilterField(zap.String("request", name)).Len(), name)
	}
}
