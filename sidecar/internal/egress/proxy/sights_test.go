package proxy_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
)

// probeCase is a request whose response is lost, the response to its probe, and what that shows.
type probeCase struct {
	request, body string
	probe         string // the path that it asks for
	status        int
	answer        string
	want          effect.Sight
}

func (s probeCase) checkProbeResult(t *testing.T, profile string) {
	t.Parallel()
	method, path, _ := strings.Cut(s.request, " ")
	up := startRecorder(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == method {
			panic(http.ErrAbortHandler)
		}
		if strings.Contains(r.URL.Path, "/manifests/") && !strings.Contains(r.Header.Get("Accept"), "vnd.oci.image.manifest") {
			w.WriteHeader(http.StatusNotFound) // as Docker's registry does
			return
		}
		w.WriteHeader(s.status)
		io.WriteString(w, s.answer)
	})
	b := setup(t, up.addr, withProbeWindow(optionsFromProfile(t, profile), 160*time.Millisecond))
	media := "application/json"
	if strings.HasPrefix(s.body, "k8s") {
		media = typed
	}
	resp, text := b.sendRequest(method, path, s.body, "Content-Type", media)
	require.Equal(t, http.StatusGatewayTimeout, resp.StatusCode, text)
	require.Equal(t, method, (<-up.got).method)
	require.Equal(t, s.probe, (<-up.got).uri)
	const probeLog = "looked for the outcome of an effect"
	require.Eventually(t, func() bool { return b.logs.FilterMessage(probeLog).Len() > 0 }, time.Minute, 5*time.Millisecond)
	require.EqualValues(t, s.want, b.logs.FilterMessage(probeLog).All()[0].ContextMap()["seen"])
}

// An object of the same name can be there, or be gone, for another reason than the request.
func TestFC62_AProbeTellsTheObjectFromItsName(t *testing.T) {
	t.Parallel()
	const (
		pod            = "/api/v1/namespaces/shop/pods/web-0"
		jobs           = "/apis/batch/v1/namespaces/shop/jobs"
		named          = `{"metadata":{"name":"a"}}`
		same, anew     = `{"metadata":{"uid":"u-1"}}`, `{"metadata":{"uid":"u-2"}}`
		ending         = `{"metadata":{"uid":"u-1","deletionTimestamp":"2026-01-01T00:00:00Z"}}`
		byUID          = `{"preconditions":{"uid":"u-1"}}`
		tags, manifest = "/-/package/@acme%2fshop/dist-tags", "/v2/shop/manifests/1"
	)
	for profile, sights := range map[string][]probeCase{
		"kubernetes": {
			{"DELETE " + pod, "", pod, 404, "{}", effect.Applied},
			{"DELETE " + pod, "", pod, 200, ending, effect.Applied},
			{"DELETE " + pod, "", pod, 200, anew, effect.Unclear},
			{"DELETE " + pod, byUID, pod, 200, anew, effect.Differs},
			{"DELETE " + pod, typedByUID, pod, 200, same, effect.Absent},
			{"DELETE " + pod, typedByUID, pod, 200, ending, effect.Differs},
			{"DELETE " + pod + "?gracePeriodSeconds=0", "", pod, 200, ending, effect.Differs},
			{"POST " + pod + "/eviction", named, pod, 200, anew, effect.Unclear},
			{"POST " + pod + "/eviction", `{"deleteOptions":` + byUID + `}`, pod, 200, same, effect.Absent},
			{"POST " + configMaps, typedCreate, configMaps + "/settings", 404, "{}", effect.Absent},
			{"POST " + configMaps, `{"metadata":{"name":"a","ownerReferences":[{"uid":"u-1"}]}}`, configMaps + "/a", 404, "{}", effect.Unclear},
			{"POST /apis/apps/v1/namespaces/shop/deployments", named, "/apis/apps/v1/namespaces/shop/deployments/a", 404, "{}", effect.Absent},
			{"POST /apis/example.com/v1/deployments", named, "/apis/example.com/v1/deployments/a", 404, "{}", effect.Unclear},
			{"POST " + jobs, named, jobs + "/a", 404, "{}", effect.Unclear},
			{"PUT " + pod, typedUpdate, pod, 200, updated, effect.Absent},
			{"PATCH " + pod, `{"spec":{}}`, pod, 200, updated, effect.Unclear},
		},
		"oci": {
			{"DELETE " + manifest, "", manifest, 200, "", effect.Unclear},
			{"DELETE " + manifest, "", manifest, 404, "", effect.Applied},
			{"DELETE /v2/shop/manifests/sha256:aa", "", "/v2/shop/manifests/sha256:aa", 200, "", effect.Unclear},
			{"DELETE /v2/shop/manifests/sha512:aa", "", "/v2/shop/manifests/sha512:aa", 404, "", effect.Applied},
			{"DELETE /v2/shop/blobs/sha256:aa", "", "/v2/shop/blobs/sha256:aa", 404, "", effect.Applied},
			{"POST /v2/shop/blobs/uploads/?mount=sha256:aa&from=base", "", "/v2/shop/blobs/sha256:aa", 200, "", effect.Applied},
			{"PUT /v2/shop/blobs/upload/1?digest=sha256:aa", "", "/v2/shop/blobs/sha256:aa", 404, "", effect.Absent},
		},
		"npm": {
			{"PUT " + tags + "/next", `"1.0.0"`, "/-/package/@acme%2Fshop/dist-tags", 200, `{"next":"1.0.0"}`, effect.Applied},
			{"PUT " + tags + "/next", `"1.0.0"`, "/-/package/@acme%2Fshop/dist-tags", 200, `{"next":"1.1.0"}`, effect.Unclear},
			{"PUT /shop", version, "/shop", 200, `{"versions":{},"time":{"1.0.0":"2026-01-01T00:00:00Z"}}`, effect.Differs},
			{"PUT /shop", version, "/shop", 200, `{"versions":{"0.9.0":{}}}`, effect.Unclear},
			{"PUT /shop", version, "/shop", 200, `{"time":{"unpublished":{}}}`, effect.Differs},
		},
	} {
		for i, s := range sights {
			t.Run(fmt.Sprint(profile, i), func(t *testing.T) { s.checkProbeResult(t, profile) })
		}
	}
}
