package otlp_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing/otlp"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// service returns a Service that passes its failures and results on.
func service() (s otlp.Service, failures chan error, results chan string) {
	failures, results = make(chan error, 100), make(chan string, 100)
	return otlp.Service{
		Name:    "test",
		Clock:   clocktest.New(time.Unix(1e9, 0)),
		Failed:  func(err error) { failures <- err },
		Counted: func(result string, _ int) { results <- result },
	}, failures, results
}

func spans(t *testing.T, p *otlp.Provider, n int) {
	for range n {
		_, span := p.Tracer().Serve(t.Context(), tracing.Acquire)
		span.End(func() tracing.Facts { return tracing.Facts{} })
	}
}

// batch is the number of spans at which the SDK exports without waiting for its timer.
const batch = 512

func TestTracingIsOffByDefault(t *testing.T) {
	t.Parallel()
	s, _, _ := service()
	p, err := otlp.Start(otlp.DefaultConfig(), s)
	require.NoError(t, err)
	require.Nil(t, p.Tracer())
	p.Stop()
	const endpoint = "OTEL_EXPORTER_OTLP_ENDPOINT"
	for want, environments := range map[string][]map[string]string{
		"":                              {{}, {endpoint: "http://collector.invalid", "OTEL_SDK_DISABLED": "TRUE"}, {endpoint: "http://collector.invalid", "OTEL_TRACES_EXPORTER": "none"}},
		`"grpc": must be http/protobuf`: {{endpoint: "http://collector.invalid", "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL": "grpc"}},
		"must be an http or https URL":  {{endpoint: "collector.invalid:4318"}},
	} {
		for _, env := range environments {
			p, err := otlp.FromEnvironment(func(name string) string { return env[name] }, s)
			require.Nil(t, p, "%v", env)
			if want == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, want)
			}
		}
	}
}

func TestACollectorThatHangsDelaysNothing(t *testing.T) {
	t.Parallel()
	asked, over := make(chan *http.Request, 100), make(chan struct{})
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		asked <- r
		<-over
	}))
	defer collector.Close()
	defer close(over)
	headers := filepath.Join(t.TempDir(), "headers")
	require.NoError(t, os.WriteFile(headers, []byte("Authorization: Bearer a:b\r\n\n"), 0o600))
	s, failures, _ := service()
	p, err := otlp.Start(otlp.Config{Endpoint: collector.URL + "/otlp/", HeadersFile: headers, SamplePercent: 100}, s)
	require.NoError(t, err)
	spans(t, p, batch)
	r := <-asked
	require.Equal(t, "/otlp/v1/traces", r.URL.Path)
	require.Equal(t, "Bearer a:b", r.Header.Get("Authorization"))
	spans(t, p, 2*otlp.MaxQueue)
	p.Stop()
	require.Error(t, <-failures)
}

func TestAFailedExportIsReportedOnce(t *testing.T) {
	t.Parallel()
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		http.Error(w, "no such tenant", http.StatusForbidden)
	}))
	defer collector.Close()
	s, failures, results := service()
	p, err := otlp.Start(otlp.Config{Endpoint: collector.URL, SamplePercent: 100}, s)
	require.NoError(t, err)
	defer p.Stop()
	for range 3 {
		spans(t, p, batch)
		require.Equal(t, "failed", <-results)
	}
	require.Len(t, failures, 1)
	require.ErrorContains(t, <-failures, "no such tenant")
}

func TestAProblemOfTheConfigurationShowsNoSecret(t *testing.T) {
	t.Parallel()
	headers := filepath.Join(t.TempDir(), "headers")
	require.NoError(t, os.WriteFile(headers, []byte("A: b\nBearer s3cret\n"), 0o600))
	for want, c := range map[string]otlp.Config{
		"tracing.endpoint: must be an http or https URL without credentials": {Endpoint: "https://ci:s3cret@collector.invalid"},
		"tracing.headers_file: line 2 of":                                    {Endpoint: "https://collector.invalid", HeadersFile: headers},
		"tracing.ca_file":                                                    {Endpoint: "https://collector.invalid", CAFile: headers},
		"tracing.sample_percent: 101: must be 0 to 100":                      {SamplePercent: 101},
	} {
		var p conffile.Problems
		c.Validate(&p)
		require.ErrorContains(t, p.Err(), want)
		require.NotContains(t, p.Err().Error(), "s3cret")
	}
}
