package leader

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/asjson"
)

// leaseWrite is what a request writes into the controller's Lease.
type leaseWrite struct {
	identity string // empty: the leader steps down
	duration time.Duration
	isCreate bool
	// acquireTime is spec.acquireTime in JSON, which is the same in all writes of one term. It is empty if the
	// Lease has none.
	acquireTime string
}

// buildLeasePaths returns the path of the Lease namespace/name, and that of its collection.
func buildLeasePaths(namespaced string) (named, collection string) {
	namespace, name, _ := strings.Cut(namespaced, "/")
	collection = "/apis/coordination.k8s.io/v1/namespaces/" + namespace + "/leases"
	return collection + "/" + name, collection
}

func isLeaseRead(r *http.Request, namespaced string) bool {
	named, _ := buildLeasePaths(namespaced)
	return r.Method == http.MethodGet && r.URL.Path == named
}

// mayChangeLease reports whether a write is for the Lease, also in another spelling or below a base URL.
func mayChangeLease(r *http.Request, namespaced string) bool {
	named, collection := buildLeasePaths(namespaced)
	cleaned := path.Clean(r.URL.Path)
	deletesCollection := r.Method == http.MethodDelete && strings.HasSuffix(cleaned, collection)
	return deletesCollection || strings.HasSuffix(cleaned, named)
}

// parseLeaseWrite returns nil for a request that does not create or update the Lease namespace/name.
// Such a request needs the leader, so a spelling that is not recognised here elects nobody.
func parseLeaseWrite(r *http.Request, body []byte, namespaced string) (*leaseWrite, error) {
	named, collection := buildLeasePaths(namespaced)
	isCreate, isNamed := r.Method == http.MethodPost && r.URL.Path == collection, r.URL.Path == named
	if isNamed && r.Method == http.MethodPatch {
		return nil, errors.New("PATCH is not supported: the controller must renew with PUT, as client-go does")
	}
	if !isCreate && !(isNamed && r.Method == http.MethodPut) {
		return nil, nil
	}
	var object struct {
		Metadata struct{ Name string }
		Spec     struct {
			HolderIdentity       string
			LeaseDurationSeconds int32
			AcquireTime          json.RawMessage
		}
	}
	text, err := asjson.Read(r.Header.Get("Content-Type"), bytes.NewReader(body))
	if err == nil {
		err = json.NewDecoder(text).Decode(&object)
	}
	switch spec := object.Spec; {
	case err != nil:
		return nil, fmt.Errorf("the body must be JSON, YAML or protobuf: %w", err)
	case isCreate && object.Metadata.Name != path.Base(named):
		return nil, nil
	case len(spec.HolderIdentity) > lease.MaxName:
		return nil, fmt.Errorf("spec.holderIdentity of %d bytes: must have at most %d", len(spec.HolderIdentity), lease.MaxName)
	case spec.HolderIdentity != "" && spec.LeaseDurationSeconds <= 0:
		return nil, fmt.Errorf("spec.leaseDurationSeconds %d: must be above 0", spec.LeaseDurationSeconds)
	default:
		duration := time.Duration(spec.LeaseDurationSeconds) * time.Second
		return &leaseWrite{identity: spec.HolderIdentity, duration: duration, isCreate: isCreate, acquireTime: formatTime(spec.AcquireTime)}, nil
	}
}

// formatTime returns "" for the zero time of JSON and of protobuf. It cuts a text that is too long for a time.
func formatTime(value json.RawMessage) string {
	text := fmt.Sprintf("%.100s", []byte(value))
	if text == "null" || text == "{}" {
		return ""
	}
	return text
}

// maxBufferedBody is the largest object that an API server accepts by default, in bytes.
const maxBufferedBody = 3 << 20

// bufferBody reads the start of the body, and leaves all of it in the request. A controller that is
// frozen in the middle of a request thereby has nothing in flight, which would delay its successor.
func bufferBody(r *http.Request) ([]byte, error) {
	if r.ContentLength == 0 {
		return nil, nil
	}
	text, err := io.ReadAll(io.LimitReader(r.Body, maxBufferedBody))
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(text), r.Body), r.Body}
	return text, err
}
