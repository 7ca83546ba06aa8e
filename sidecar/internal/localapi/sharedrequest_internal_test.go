package localapi

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func TestCheckSharedRequest_RefusesTheOptionsOfAnOwner(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*node.Request){
		"any":                   func(r *node.Request) { r.Labels = "model=pixel8" },
		"the purpose reconcile": func(r *node.Request) { r.Purpose = lease.Reconcile },
		"the mode latest":       func(r *node.Request) { r.Mode = lease.ModeLatest },
		"units":                 func(r *node.Request) { r.More[0].Units = 2 },
		"an ordinal":            func(r *node.Request) { r.Ordinal = 7 },
		"an expected version":   func(r *node.Request) { r.Expected = new(epoch.Epoch(7)) },
		"a reservation":         func(r *node.Request) { r.Reservation = "id" },
		"making a keep":         func(r *node.Request) { r.KeepFor = time.Minute },
		"heir":                  func(r *node.Request) { r.Heir = true },
	} {
		t.Run(want, func(t *testing.T) {
			r := node.Request{Purpose: lease.Work, More: make([]node.ScopeRequest, 1),
				IfKept: true,
				Mode:   lease.ModeRejectNew}
			r.Options.Shared = true
			require.NoError(t, checkSharedRequest(r))

			change(&r)
			require.ErrorContains(t, checkSharedRequest(r), "cannot be combined with "+want)

			r.Options.Shared = false
			require.NoError(t, checkSharedRequest(r))
		})
	}
}
