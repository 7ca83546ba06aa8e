package collector

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	export "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	common "go.opentelemetry.io/proto/otlp/common/v1"
	trace "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
)

// Span is a span that was received. Its ids are hexadecimal.
type Span struct {
	Trace, ID, Parent string
	Service, Name     string
	Start             time.Time
	Took              time.Duration
	Failed            bool
	Attributes        map[string]string
}

// Collector is an http.Handler. Its zero value is ready.
type Collector struct {
	mu    sync.Mutex
	spans []Span
	raw   []byte
}

// ServeHTTP implements http.Handler.
func (c *Collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request export.ExportTraceServiceRequest
	body, err := io.ReadAll(r.Body)
	if err != nil || r.URL.Path != "/v1/traces" || proto.Unmarshal(body, &request) != nil {
		http.Error(w, "expected spans in protobuf at /v1/traces", http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.raw = append(c.raw, body...)
	for _, of := range request.GetResourceSpans() {
		service := attributeStrings(of.GetResource().GetAttributes())["service.name"]
		for _, scope := range of.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				c.spans = append(c.spans, spanOf(service, s))
			}
		}
	}
}

func spanOf(service string, s *trace.Span) Span {
	return Span{
		Trace:      hex.EncodeToString(s.GetTraceId()),
		ID:         hex.EncodeToString(s.GetSpanId()),
		Parent:     hex.EncodeToString(s.GetParentSpanId()),
		Service:    service,
		Name:       s.GetName(),
		Failed:     s.GetStatus().GetCode() == trace.Status_STATUS_CODE_ERROR,
		Attributes: attributeStrings(s.GetAttributes()),
		Start:      time.Unix(0, int64(s.GetStartTimeUnixNano())),
		Took:       time.Duration(s.GetEndTimeUnixNano() - s.GetStartTimeUnixNano()),
	}
}

func attributeStrings(attributes []*common.KeyValue) map[string]string {
	out := map[string]string{}
	for _, a := range attributes {
		out[a.GetKey()] = a.GetValue().GetStringValue()
	}
	return out
}

// Spans returns all spans in the order of their start.
func (c *Collector) Spans() []Span {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(slices.Values(c.spans), func(a, b Span) int { return a.Start.Compare(b.Start) })
}

// Raw returns the bodies of all requests.
func (c *Collector) Raw() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return string(c.raw)
}

// Tree returns the spans below a parent, a line for each.
func (c *Collector) Tree(parent string) string {
	var b strings.Builder
	walkSpans(c.Spans(), parent, nil, func(path []Span) {
		s := path[len(path)-1]
		fmt.Fprintf(&b, "%-48s %-19s %8s  %s\n", strings.Repeat("  ", len(path)-1)+s.Name, s.Service, s.Took.Round(100*time.Microsecond),
			strings.TrimSpace(s.Attributes["concurrency.result"]+" "+cmp.Or(s.Attributes["concurrency.scope"], s.Attributes["concurrency.operation"])))
	})
	return b.String()
}

// Paths returns a text for each span below a parent, with the spans above it:
// "forgeyard:concurrency.acquire > forgeyard-sidecar:concurrency.acquire".
func (c *Collector) Paths(parent string) (out []string) {
	walkSpans(c.Spans(), parent, nil, func(path []Span) {
		var names []string
		for _, s := range path {
			names = append(names, s.Service+":"+s.Name)
		}
		out = append(out, strings.Join(names, " > "))
	})
	return out
}

func walkSpans(all []Span, parent string, above []Span, visit func(path []Span)) {
	for _, s := range all {
		if s.Parent == parent {
			path := append(slices.Clone(above), s)
			visit(path)
			walkSpans(all, s.ID, path, visit)
		}
	}
}
