package buildinfo_test

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/buildinfo"
)

const revision = "5c1e07a431b25d0e4c9f00112233445566778899"

func recorded(version string, settings ...string) *debug.BuildInfo {
	b := &debug.BuildInfo{Main: debug.Module{Version: version}}
	for i := 0; i < len(settings); i += 2 {
		b.Settings = append(b.Settings, debug.BuildSetting{Key: settings[i], Value: settings[i+1]})
	}
	return b
}

func TestEachWayToBuildTellsWhatItKnows(t *testing.T) {
	t.Parallel()
	const pseudo = "v0.0.0-20261221044334-5c1e07a431b2"
	for name, c := range map[string]struct {
		build *debug.BuildInfo
		want  buildinfo.Info
		text  string
	}{
		"go install of a tag": {
			recorded("v1.4.0"),
			buildinfo.Info{Version: "v1.4.0", Revision: "unknown"}, "v1.4.0",
		},
		"go install of a revision": {
			recorded(pseudo),
			buildinfo.Info{Version: pseudo, Revision: "5c1e07a431b2"}, pseudo,
		},
		"go install of a revision after a tag": {
			recorded("v1.4.1-0.20261221044334-5c1e07a431b2"),
			buildinfo.Info{Version: "v1.4.1-0.20261221044334-5c1e07a431b2", Revision: "5c1e07a431b2"}, "v1.4.1-0.20261221044334-5c1e07a431b2",
		},
		"checkout of a tag": {
			recorded("v1.4.0", "vcs.revision", revision, "vcs.modified", "false"),
			buildinfo.Info{Version: "v1.4.0", Revision: "5c1e07a431b2"}, "v1.4.0 (5c1e07a431b2)",
		},
		"changed checkout": {
			recorded(pseudo+"+dirty", "vcs.revision", revision, "vcs.modified", "true"),
			buildinfo.Info{Version: pseudo + "+dirty", Revision: "5c1e07a431b2", Modified: true}, pseudo + "+dirty",
		},
		"changed checkout without a version": {
			recorded("(devel)", "vcs.revision", revision, "vcs.modified", "true"),
			buildinfo.Info{Version: "unknown", Revision: "5c1e07a431b2", Modified: true}, "unknown (5c1e07a431b2, modified)",
		},
		"prerelease whose last part is no revision": {
			recorded("v1.4.0-rc1"),
			buildinfo.Info{Version: "v1.4.0-rc1", Revision: "unknown"}, "v1.4.0-rc1",
		},
		"tree without git": {
			recorded("(devel)", "-trimpath", "true"),
			buildinfo.Info{Version: "unknown", Revision: "unknown"}, "unknown",
		},
		"no build information": {
			recorded(""),
			buildinfo.Info{Version: "unknown", Revision: "unknown"}, "unknown",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := buildinfo.From(c.build)
			require.Equal(t, c.want, got)
			require.Equal(t, c.text, got.String())
		})
	}
}

func TestSoftwareStartsWithTheProgram(t *testing.T) {
	t.Parallel()
	require.Equal(t, "forgeyard/"+buildinfo.Read().String(), buildinfo.Software("forgeyard"))
}
