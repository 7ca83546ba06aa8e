// Package otlp sends spans to an OpenTelemetry collector, over OTLP/HTTP with the official SDK. The
// daemons configure it with [Config], the command with the standard variables.
//
// # Guarantees
//
//   - Without an endpoint there is no provider, goroutine or connection (TestTracingIsOffByDefault).
//   - Ending a span never waits for the collector. Spans beyond MaxQueue are dropped, and Stop
//     returns after StopTimeout (TestACollectorThatHangsDelaysNothing).
//   - A failed export is counted and reported, once in a minute (TestAFailedExportIsReportedOnce).
//   - No problem of the configuration shows a header or a password
//     (TestAProblemOfTheConfigurationShowsNoSecret).
//
// Not guaranteed: that every span arrives. OTLP over gRPC.
package otlp
