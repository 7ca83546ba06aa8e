//go:build linux

package wrap_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/wrap"
)

// hasty is a clock on which each pause between two requests passes at once. No check is ever due.
type hasty struct{ *clocktest.Manual }

func (h hasty) NewTimer(d time.Duration) clock.Timer {
	if d >= time.Second {
		return clocktest.New(h.Now()).NewTimer(d)
	}
	defer h.Advance(d)
	return h.Manual.NewTimer(d)
}

func TestSitesThatNameEachOtherAreAskedInTurnsOnlyWhileTheJobWaits(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{"east.yaml": "socket: east\nsites: {east: east.yaml, west: west.yaml}", "west.yaml": "socket: west"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	for _, c := range []struct {
		wait, most time.Duration
		want       string
		lines      int
	}{
		{0, 0, "east west", 2},
		{2 * time.Second, 0, "east west east west east west", 3},
		{time.Hour, time.Second, "east west east west", 3},
	} {
		var said strings.Builder
		a := &cli.App{Err: &said, Config: filepath.Join(dir, "east.yaml"), Socket: filepath.Join(dir, "east")}
		f := wrap.SiteFollower{Route: a.SidecarRoute(), Say: a.Say, Clock: hasty{clocktest.New(time.Unix(0, 0))}, Wait: c.wait, Most: c.most}
		var asked []string
		err := f.Do(t.Context(), a.Socket, func(_ context.Context, socket string) error {
			asked = append(asked, filepath.Base(socket))
			named := map[string]string{"east": "west", "west": "east"}[filepath.Base(socket)]
			return &client.OtherSiteError{Site: named, Refusal: &client.RefusedError{Detail: "it belongs to " + named}}
		})
		require.ErrorAs(t, err, new(*client.OtherSiteError))
		require.Equal(t, c.want, strings.Join(asked, " "))
		require.Equal(t, c.lines, strings.Count(said.String(), "\n"), said.String())
	}
}
