//go:build linux

package wrap

import (
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/buildinfo"
)

func TestOnlyASupervisorOfTheSameBuildFits(t *testing.T) {
	t.Parallel()
	newBuild := func(version string, more ...debug.BuildSetting) *debug.BuildInfo {
		return &debug.BuildInfo{
			GoVersion: runtime.Version(),
			Path:      "example.com/cmd/" + smallSupervisor,
			Main:      debug.Module{Version: version},
			Settings:  append([]debug.BuildSetting{{Key: "GOARCH", Value: runtime.GOARCH}}, more...),
		}
	}
	released := buildinfo.From(newBuild("v1.4.0"))
	require.True(t, isSameBuild(newBuild("v1.4.0"), released, false))
	for name, change := range map[string]func(*debug.BuildInfo){
		"version":      func(b *debug.BuildInfo) { b.Main.Version = "v1.4.1" },
		"no version":   func(b *debug.BuildInfo) { b.Main.Version = "(devel)" },
		"program":      func(b *debug.BuildInfo) { b.Path = "example.com/cmd/forgeyard-sidecar" },
		"Go version":   func(b *debug.BuildInfo) { b.GoVersion = "go1.20" },
		"architecture": func(b *debug.BuildInfo) { b.Settings[0].Value = "wasm" },
	} {
		other := newBuild("v1.4.0")
		change(other)
		require.False(t, isSameBuild(other, released, true), name)
	}
	for _, b := range []*debug.BuildInfo{newBuild("(devel)"), newBuild("v1.4.0+dirty", debug.BuildSetting{Key: "vcs.modified", Value: "true"})} {
		require.True(t, isSameBuild(b, buildinfo.From(b), true), b.Main.Version)
		require.False(t, isSameBuild(b, buildinfo.From(b), false), b.Main.Version)
	}
}
