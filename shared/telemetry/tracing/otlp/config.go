package otlp

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"golang.org/x/net/http/httpguts"

	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/text/textfile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// Config is the section `tracing` of a daemon.
type Config struct {
	Endpoint      string `config:"endpoint"`       // base URL of an OpenTelemetry collector. Without it, tracing is off
	CAFile        string `config:"ca_file"`        // PEM file that verifies the collector; default: system CAs
	HeadersFile   string `config:"headers_file"`   // file with lines of `name: value`, sent as headers with each export
	SamplePercent int    `config:"sample_percent"` // percentage of new traces to sample. Other traces follow their caller
}

// DefaultConfig is off.
func DefaultConfig() Config { return Config{SamplePercent: 100} }

// Validate adds every problem to p.
func (c Config) Validate(p *conffile.Problems) { c.buildExporterOptions(p) }

// buildExporterOptions returns the settings of the exporter. They are complete if it adds no problem.
func (c Config) buildExporterOptions(p *conffile.Problems) (out []otlptracehttp.Option) {
	if c.SamplePercent < 0 || c.SamplePercent > 100 {
		p.Addf("tracing.sample_percent", "%d: must be 0 to 100", c.SamplePercent)
	}
	if c.Endpoint == "" {
		return nil
	}
	base, err := parseEndpoint(c.Endpoint)
	if err != nil {
		p.Add("tracing.endpoint", err)
		return nil
	}
	out = append(out, otlptracehttp.WithEndpointURL(base.JoinPath("v1", "traces").String()))
	if c.CAFile != "" {
		roots, err := identity.LoadPool(c.CAFile)
		if err == nil && base.Scheme != "https" {
			err = fmt.Errorf("%q: needs an https endpoint", c.CAFile)
		}
		p.Add("tracing.ca_file", err)
		out = append(out, otlptracehttp.WithTLSClientConfig(&tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}))
	}
	if c.HeadersFile != "" {
		headers, err := readHeaders(c.HeadersFile)
		p.Add("tracing.headers_file", err)
		out = append(out, otlptracehttp.WithHeaders(headers))
	}
	return out
}

// parseEndpoint does not repeat the text, which may contain a password.
func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.RawQuery != "" {
		return nil, errors.New("must be an http or https URL without credentials and query, for example http://localhost:4318")
	}
	return u, nil
}

func readHeaders(path string) (map[string]string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	headers := map[string]string{}
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		name, value, ok := strings.Cut(strings.ReplaceAll(line, "\u00a0", " "), ":")
		if !ok || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fmt.Errorf("line %d of %s: must read name: value", i+1, path)
		}
		headers[name] = strings.TrimSpace(value)
	}
	return headers, nil
}
