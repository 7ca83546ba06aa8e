package lease_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/lease/auditaction"
)

func TestAuditActionsKeepTheirReleasedTexts(t *testing.T) {
	assert.Equal(t, lease.ActionBlockedByLease, auditaction.ScopeBlockedByLease)
	assert.Equal(t, lease.ActionKept, auditaction.ScopeKept)
	assert.Equal(t, lease.ActionOrdinalLowered, auditaction.OrdinalLowered)
	assert.Equal(t, lease.ActionOrdinalMoved, auditaction.OrdinalMoved)
	assert.Equal(t, lease.ActionOrdinalPassed, auditaction.OrdinalPassed)
	assert.Equal(t, lease.ActionOrdinalRecorded, auditaction.OrdinalRecorded)
	assert.Equal(t, lease.ActionReopenCancelled, auditaction.ReopenCancelled)
	assert.Equal(t, lease.ActionReopenScheduled, auditaction.ReopenScheduled)
	assert.Equal(t, lease.ActionResetDue, auditaction.ResetDue)
	assert.Equal(t, lease.ActionResetFailed, auditaction.ResetFailed)
	assert.Equal(t, lease.ActionResetOverdue, auditaction.ResetOverdue)
	assert.Equal(t, lease.ForceRequested, auditaction.ForceRequested)
	assert.Equal(t, lease.ForceUnreconciledRequested, auditaction.ForceUnreconciledRequested)
}
