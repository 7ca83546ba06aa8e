package kernel_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDebianKernel(t *testing.T) {
	r := runGuest(t)
	t.Log("Linux", r.requireCode(t, "release", 0))
	t.Run("without the modules", func(t *testing.T) {
		r.requireOutput(t, "no-modules/lock", "started")
		r.requireRefusal(t, "no-modules", "sch_ingress|cls_bpf")
		r.requireRefusal(t, "no-classifier", "cls_bpf")
	})
	t.Run("without the profile", func(t *testing.T) {
		r.requireSameRows(t, "no-profile")
		r.requireFence(t, "no-profile")
	})
	t.Run("with the profile", func(t *testing.T) {
		r.requireOutput(t, "profile/load", "")
		r.requireSameRows(t, "profile")
		r.requireFence(t, "profile")
	})
	t.Run("labels", r.requireLabels)
	t.Run("signals", r.requireSignals)
}

func (r report) requireRefusal(t *testing.T, setting, modulePattern string) {
	const exitRefused = 117
	message := r.requireCode(t, setting+"/confined", exitRefused)
	require.Regexp(t, modulePattern, message)
	r.requireOutput(t, setting+"/files-of-command", "")
	r.requireOutput(t, setting+"/next-run", "started")
}

func (r report) requireSameRows(t *testing.T, setting string) {
	plain := r.requireCode(t, "plain-rows", 0)
	// Rows that fail in both runs would be equal too.
	for _, row := range []string{"http", "http-ipv6", "loopback-service", "own-address", "own-server"} {
		require.Contains(t, plain, "row "+row+": 0 welcome\n")
	}
	for _, row := range []string{"greeting: 0 hello", "half-close: 0 5", "download: 0 equal", "parallel: 0 40", "lookup: 0 198.51.100.10"} {
		require.Contains(t, plain, "row "+row)
	}
	r.requireOutput(t, setting+"/confined-rows", plain)
}

func (r report) requireFence(t *testing.T, setting string) {
	const exitLost = 115
	log := r.requireCode(t, setting+"/stale-job", exitLost)
	require.Contains(t, log, "the late write has failed")
	r.requireOutput(t, setting+"/writes", "valid")
}

func (r report) requireLabels(t *testing.T) {
	for _, way := range []string{"small/lock", "small/confined", "large/lock", "large/confined", "no-new-privs", "effect", "once"} {
		r.requireOutput(t, "label/"+way, "unconfined")
	}
	r.requireOutput(t, "label/ssh", "/usr/bin/forgeyard\nunconfined")
	r.requireOutput(t, "label/small/tool", "outside")
	r.requireOutput(t, "label/large/tool", "outside")
	require.Regexp(t, `(?s)given up rights.*\ninside`, r.requireCode(t, "label/tool-under-profile", 0))
	r.requireOutput(t, "label/daemons", "unconfined\nunconfined")
	// The kernel still attaches profiles by path, also to the command itself.
	r.requireOutput(t, "label/own-profile", "guarded (enforce)")
	require.Contains(t, r.requireCode(t, "label/nested-run", 0), "forgeyard (unconfined)")
}

func (r report) requireSignals(t *testing.T) {
	const endedByTerm = 128 + 15
	for _, mode := range []string{"lock", "confined"} {
		r.requireCode(t, "signal/by-job/"+mode, endedByTerm)
		require.Contains(t, r.requireCode(t, "signal/by-run/"+mode, 0), "the program got TERM")
		r.requireOutput(t, "signal/next-run/"+mode, "started")
	}
}
