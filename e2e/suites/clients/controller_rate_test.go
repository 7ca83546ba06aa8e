package clients_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

const (
	rateWorkers      = 16
	createsPerWorker = 50 // in a round
	rateRounds       = 5
	minFencedShare   = 0.6 // of the direct rate
)

// The test process is the leader, and the sidecar is set up as in docs/guides/controllers.md. The figures
// are valid only on a quiet machine, so the test is not parallel. After `make build clients`:
//
//	LONG=1 go test ./e2e/suites/clients -run TestController_CreateRate -v -count=1
func TestController_CreateRate(t *testing.T) {
	if os.Getenv("LONG") != "1" {
		t.Skip("runs with LONG=1")
	}
	requirePrograms(t, false, "kube-apiserver", "etcd")
	s := newSite(t)
	server := &recorder{url: findBackendURL(startAPIServer(s)), caFile: filepath.Join(s.dir, "certificates", "apiserver.crt")}
	k := &controlPlane{site: s, front: server}
	_, dir := k.startSidecar(cluster.SidecarConfig{Node: "node-1", Session: patient}, s.writeServerFile("token", "dummy"))
	plain := newCreator(t, server.url, server.caFile)
	fenced := newCreator(t, "https://"+k.listen, filepath.Join(dir, "ca.crt"))
	require.NoError(t, fenced.createObject("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases",
		`{"metadata": {"name": "shop"}, "spec": {"holderIdentity": "one", "leaseDurationSeconds": 3600}}`))

	plain.measureRate(t, "warm-plain")
	fenced.measureRate(t, "warm-fenced")
	var shares []float64
	for round := range rateRounds {
		plainRate := plain.measureRate(t, fmt.Sprintf("plain-%d", round))
		fencedRate := fenced.measureRate(t, fmt.Sprintf("fenced-%d", round))
		t.Logf("round %d: %.0f creates a second directly, %.0f fenced", round+1, plainRate, fencedRate)
		shares = append(shares, fencedRate/plainRate)
	}
	slices.Sort(shares)
	median := shares[len(shares)/2]
	t.Logf("fenced creates reach %.2f of direct ones, from %.2f to %.2f", median, shares[0], shares[len(shares)-1])
	require.GreaterOrEqual(t, median, minFencedShare)
}

// findBackendURL returns the server behind a handler of passTo, whose own cost would hide that of the sidecar.
func findBackendURL(h http.Handler) string {
	r := &httputil.ProxyRequest{In: httptest.NewRequest(http.MethodGet, "/", nil), Out: httptest.NewRequest(http.MethodGet, "/", nil)}
	h.(*httputil.ReverseProxy).Rewrite(r)
	return r.Out.URL.Scheme + "://" + r.Out.URL.Host
}

// creator creates objects. Like client-go, it uses HTTP/2 where the server offers it.
type creator struct {
	client *http.Client
	url    string
}

func newCreator(t *testing.T, url, caFile string) creator {
	ca, err := os.ReadFile(caFile)
	require.NoError(t, err)
	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM(ca))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true, MaxIdleConnsPerHost: 25}
	t.Cleanup(transport.CloseIdleConnections)
	return creator{client: &http.Client{Transport: transport, Timeout: waitTimeout}, url: url}
}

func (c creator) createObject(path, object string) error {
	req, err := http.NewRequest(http.MethodPost, c.url+path, strings.NewReader(object))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Authorization": {"Bearer dummy"}, "Content-Type": {"application/json"}}
	resp, err := c.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusCreated {
		return fmt.Errorf("POST %s: %s: %s", path, resp.Status, text)
	}
	return err
}

// measureRate creates the pods of one round, and returns how many that were in a second.
func (c creator) measureRate(t *testing.T, prefix string) float64 {
	const pod = `{"metadata": {"name": "%s-%d-%d"}, "spec": {"containers": [{"name": "web", "image": "web"}]}}`
	errs := make([]error, rateWorkers)
	var workers sync.WaitGroup
	began := time.Now()
	for w := range rateWorkers {
		workers.Go(func() {
			for i := 0; i < createsPerWorker && errs[w] == nil; i++ {
				errs[w] = c.createObject("/api/v1/namespaces/default/pods", fmt.Sprintf(pod, prefix, w, i))
			}
		})
	}
	workers.Wait()
	require.NoError(t, errors.Join(errs...))
	return rateWorkers * createsPerWorker / time.Since(began).Seconds()
}
