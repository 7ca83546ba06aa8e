package scale_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startShop returns the address of a server that closes each connection after one request. /ok responds with "ok",
// /download/N with N MB, and /upload/N with 400 unless it got that many.
func startShop(b *testing.B) (address string) {
	mux := http.NewServeMux()
	mux.HandleFunc("/ok", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("/download/{megabytes}", func(w http.ResponseWriter, r *http.Request) {
		zeros := make([]byte, megabyte)
		megabytes, _ := strconv.Atoi(r.PathValue("megabytes")) // the caller checks the size
		for range megabytes {
			_, _ = w.Write(zeros)
		}
	})
	mux.HandleFunc("/upload/{megabytes}", func(w http.ResponseWriter, r *http.Request) {
		megabytes, _ := strconv.Atoi(r.PathValue("megabytes"))
		size, err := io.Copy(io.Discard, r.Body)
		if err != nil || size != int64(megabytes)*megabyte {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	server := httptest.NewUnstartedServer(mux)
	server.Config.SetKeepAlivesEnabled(false)
	server.Start()
	b.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// The commands that move $N MB to or from the shop at $SHOP. They print the bytes and the seconds.
const (
	curlCommand = `curl -sSf --noproxy "*" `
	download    = curlCommand + `-o /dev/null -w "%{size_download} %{time_total}" "http://$SHOP/download/$N"`
	upload      = `truncate -s "$N"M build; ` +
		curlCommand + `-H Expect: -T build -w "%{size_upload} %{time_total}" "http://$SHOP/upload/$N"`
)

// transfers returns the work of a script that ends with download or upload. Only the transfer is timed.
func (r runner) transfers(script string) work {
	return func(megabytes int) time.Duration {
		output, _ := timeCommand(r.b, r.script(script, megabytes))
		size, seconds, _ := strings.Cut(output, " ")
		require.Equal(r.b, fmt.Sprint(megabytes*megabyte), size)
		return parseSeconds(r.b, seconds)
	}
}

// BenchmarkWayFence times the default fence of an environment. It needs user namespaces.
func BenchmarkWayFence(b *testing.B) {
	r := startRunner(b)
	r.Env = append(r.Env, "SHOP="+startShop(b))
	fenced := func(script string) string {
		return "forgeyard run --scope acme/environment:prod -- sh -ec '" + script + "'"
	}
	locked := func(script string) string {
		return "forgeyard run --scope acme/environment:prod --lock-only -- sh -ec '" + script + "'"
	}
	compare(b, comparison{
		name:         "default fence: n runs",
		sizes:        tenfold(1),
		work:         r.printsOK(inLoop(fenced(plainStep))),
		baselineName: "`--lock-only`",
		baseline:     r.printsOK(inLoop(locked(plainStep))),
	})
	const connect = curlCommand + `"http://$SHOP/ok?[1-$N]"`
	compare(b, comparison{
		name:         "default fence: a run with n connections",
		sizes:        tenfold(50),
		work:         r.printsOK(fenced(connect)),
		baselineName: "`--lock-only`",
		baseline:     r.printsOK(locked(connect)),
	})
	compare(b, comparison{
		name:         "default fence: upload of n MB",
		sizes:        tenfold(20),
		work:         r.transfers(fenced(upload)),
		baselineName: "`--lock-only`",
		baseline:     r.transfers(locked(upload)),
	})
}

// BenchmarkWayShared times runs with --shared: on a set of scopes, and side by side as the tests of a kept build.
func BenchmarkWayShared(b *testing.B) {
	r := startRunner(b)
	holdsSet := func(flags string) work {
		const scopes = `$(seq -f "--scope acme/custom:service-%g" $N)`
		const printEach = `env | sed -n "s/^FORGEYARD_[0-9_]*LEASE=.*/ok/p"`
		return r.printsOK("forgeyard run " + scopes + flags + " -- sh -ec '" + printEach + "'")
	}
	compare(b, comparison{
		name:         "a shared run on n scopes",
		sizes:        tenfold(5),
		work:         holdsSet(" --shared"),
		baselineName: "without `--shared`",
		baseline:     holdsSet(""),
	})

	runsTests := func(flags string) work {
		const test = `forgeyard run --shared --lineage "pipeline/$$-{}" --wait 1m `
		return r.printsOK(`seq $N | xargs -P $N -I {} ` + test + flags + " -- " + plainStep)
	}
	timeCommand(b, r.command("run", "--scope", "acme/custom:kept", "--lineage", "pipeline", "--keep-for", "10m", "--", "true"))
	compare(b, comparison{
		name:         "n tests at once beside a keep",
		sizes:        tenfold(5),
		work:         runsTests("--scope acme/custom:kept --if-kept"),
		baselineName: "without a keep",
		baseline:     runsTests("--scope acme/custom:free"),
	})
}
