package main

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing/otlp"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// parentVariable carries the current span from a process to its children
// (https://opentelemetry.io/docs/specs/otel/context/env-carriers/).
const parentVariable = "TRACEPARENT"

// addTracingToCommands gives a span to each command that acquires or changes something for a job.
func addTracingToCommands(a *cli.App, root *cobra.Command) {
	for _, path := range [][]string{
		{"run"}, {"once"}, {"effect"}, {"reserve"}, {"freeze"}, {"drain"}, {"concurrency", "reserve"}, {"concurrency", "freeze"}, {"concurrency", "drain"},
	} {
		cmd, rest, err := root.Find(path)
		if err != nil || len(rest) > 0 { // some exist on Linux only
			continue
		}
		run := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			return runWithSpan(cmd.Context(), a, tracing.Name(cmd.CommandPath()), func(ctx context.Context) error {
				cmd.SetContext(ctx)
				return run(cmd, args)
			})
		}
	}
}

// runWithSpan continues the trace of the environment. If the environment names a collector, run gets a
// span, which is the parent for the programs that it starts. Tracing never fails a command.
func runWithSpan(ctx context.Context, a *cli.App, name tracing.Name, run func(context.Context) error) error {
	ctx = tracing.Continue(ctx, a.Env(parentVariable, ""))
	failed := func(err error) { a.Say("traces were not exported: %v", err) }
	provider, err := otlp.FromEnvironment(func(name string) string { return a.Env(name, "") }, otlp.Service{Name: "forgeyard", Clock: clock.System(), Failed: failed})
	if err != nil {
		failed(err)
	}
	if provider == nil {
		return run(ctx)
	}
	defer provider.Stop()
	provider.MakeGlobal()
	ctx, span := provider.Tracer().Begin(ctx, name)
	a.Environ = append(cli.Without(a.Environ, parentVariable+"="), parentVariable+"="+tracing.Parent(ctx))
	if err = run(ctx); err != nil {
		span.End(func() tracing.Facts {
			return tracing.Facts{Result: "exit-" + strconv.Itoa(cli.CodeOf(err)), Failed: true}
		})
		return err
	}
	span.End(func() tracing.Facts { return tracing.Facts{Result: "exit-0"} })
	return nil
}
