package leader

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	jsonLease = `{"metadata": {"name": "shop"}, "spec": {"holderIdentity": "a", "leaseDurationSeconds": 15}}`
	// The same in the envelope of Kubernetes: the kind, then the object with metadata and spec.
	protobufLease = "k8s\x00" + "\x0a\x07\x12\x05Lease" + "\x12\x0f" + "\x0a\x06\x0a\x04shop" + "\x12\x05\x0a\x01a\x10\x0f"
	protobufType  = "application/vnd.kubernetes.protobuf"
)

func parseCreate(contentType, body string) (*leaseWrite, error) {
	r := httptest.NewRequest(http.MethodPost, "/apis/coordination.k8s.io/v1/namespaces/system/leases", nil)
	r.Header.Set("Content-Type", contentType)
	return parseLeaseWrite(r, []byte(body), "system/shop")
}

func TestALeaseIsReadInEachEncoding(t *testing.T) {
	t.Parallel()
	for contentType, body := range map[string]string{"application/json": jsonLease, "application/yaml": jsonLease, protobufType: protobufLease} {
		write, err := parseCreate(contentType, body)
		require.NoError(t, err, contentType)
		require.Equal(t, &leaseWrite{identity: "a", duration: 15 * time.Second, isCreate: true}, write, contentType)
	}
}

func TestParseLeaseWrite_ReadsTheAcquireTime(t *testing.T) {
	t.Parallel()
	const envelope = "k8s\x00" + "\x0a\x07\x12\x05Lease"
	const metadata = "\x0a\x06\x0a\x04shop"
	for _, c := range []struct{ contentType, body, want string }{
		{"application/json", `{"metadata": {"name": "shop"}, "spec": {"acquireTime": "2026-01-02T03:04:05.000006Z"}}`, `"2026-01-02T03:04:05.000006Z"`},
		{"application/json", `{"metadata": {"name": "shop"}, "spec": {"acquireTime": null}}`, ""},
		{protobufType, envelope + "\x12\x10" + metadata + "\x12\x06" + "\x1a\x04\x08\x07\x10\x09", `{"nanos":9,"seconds":7}`},
		{protobufType, envelope + "\x12\x0c" + metadata + "\x12\x02" + "\x1a\x00", ""},
	} {
		write, err := parseCreate(c.contentType, c.body)
		require.NoError(t, err)
		require.Equal(t, c.want, write.acquireTime)
	}
}

func FuzzParseLeaseWrite(f *testing.F) {
	f.Add("application/json", jsonLease)
	f.Add(protobufType, protobufLease)
	f.Fuzz(func(t *testing.T, contentType, body string) {
		if write, _ := parseCreate(contentType, body); write != nil && write.identity != "" {
			require.LessOrEqual(t, len(write.identity), lease.MaxName)
			require.Positive(t, write.duration)
		}
	})
}
