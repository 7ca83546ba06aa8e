package dashboard

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

func TestAuditRow_IsNotForcedByARequest(t *testing.T) {
	t.Parallel()
	for action, want := range map[string]bool{
		string(lease.ForceReleased):            true,
		auditaction.ReopenUnreconciled:         true,
		auditaction.ForceRequested:             false,
		auditaction.ForceUnreconciledRequested: false,
		auditaction.ScopeReopened:              false,
	} {
		t.Run(action, func(t *testing.T) { require.Equal(t, want, auditRow{Action: action}.isForced()) })
	}
}
