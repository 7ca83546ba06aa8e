package telemetry

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/host/buildinfo"
)

// NewLogger logs to standard error. level is one of debug, info, warn, error;
// format is json or console. If nobody reads the log, lines are lost, and no caller waits.
//
// A line below the level warn is written a moment after its call has returned. Call Sync on the
// logger before the process exits.
func NewLogger(level, format string) (*zap.Logger, error) {
	parsed, err := zapcore.ParseLevel(level)
	if err != nil {
		return nil, fmt.Errorf("log.level %q: must be debug, info, warn or error", level)
	}
	cfg := zap.NewProductionConfig()
	switch format {
	case "json":
	case "console":
		cfg.Encoding = "console"
	default:
		return nil, fmt.Errorf("log.format %q: must be json or console", format)
	}
	cfg.Level = zap.NewAtomicLevelAt(parsed)
	cfg.Sampling = nil // every refusal must be in the log
	cfg.EncoderConfig.EncodeTime = zapcore.RFC3339NanoTimeEncoder
	cfg.EncoderConfig.EncodeDuration = zapcore.StringDurationEncoder
	cfg.DisableStacktrace = true
	if format == "console" && isTerminal(os.Stderr) {
		cfg.EncoderConfig.EncodeTime = zapcore.TimeEncoderOfLayout(time.TimeOnly)
	}
	return buildLogger(cfg, os.Stderr, clock.System())
}

func buildLogger(cfg zap.Config, to io.Writer, c clock.Clock) (*zap.Logger, error) {
	cfg.DisableCaller = true // it costs a stack walk for each line, and the message finds the source too
	out := newLogWriter(to, newEncoder(cfg), c)
	return cfg.Build(zap.WrapCore(func(zapcore.Core) zapcore.Core {
		return zapcore.NewCore(newEncoder(cfg), out, cfg.Level)
	}), zap.Hooks(out.syncAfterWarning))
}

func newEncoder(cfg zap.Config) zapcore.Encoder {
	if cfg.Encoding == "console" {
		return zapcore.NewConsoleEncoder(cfg.EncoderConfig)
	}
	return zapcore.NewJSONEncoder(cfg.EncoderConfig)
}

// Format returns the log format that fits standard error: console on a terminal, and
// json elsewhere.
func Format() string {
	if isTerminal(os.Stderr) {
		return "console"
	}
	return "json"
}

func isTerminal(f *os.File) bool {
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}

// NewRegistry returns a registry with the process and runtime collectors, and
// with forgeyard_build_info.
func NewRegistry() *prometheus.Registry {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), newBuildInfoGauge())
	return reg
}

// newBuildInfoGauge is always 1. Its labels say which build runs, and can be joined to
// other metrics of the same target.
func newBuildInfoGauge() prometheus.Collector {
	build := buildinfo.Read()
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name:        "forgeyard_build_info",
		Help:        "Always 1. The labels are the version, the revision and whether the checkout had other changes.",
		ConstLabels: prometheus.Labels{"version": build.Version, "revision": build.Revision, "modified": strconv.FormatBool(build.Modified)},
	})
	info.Set(1)
	return info
}

// Handler serves /metrics, /healthz (the process runs) and /readyz (ready
// returns nil; else 503 with its text).
func Handler(reg *prometheus.Registry, ready func() error) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(reg, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := ready(); err != nil {
			http.Error(w, "not ready: "+err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
	return mux
}
