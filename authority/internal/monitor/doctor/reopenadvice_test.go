package doctor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func newClosedScopeFacts(t *testing.T, r lease.Record) *facts {
	var err error
	r.Scope, err = scope.Parse(prod)
	require.NoError(t, err)
	r.Epoch = 7
	return &facts{
		policyInForce: func(lease.Record) lease.Policy { return lease.Policy{OnUncleanEnd: lease.ReconcileAfter} },
		hasResetHook:  func(scope.Scope) bool { return false },
		records:       indexSurvey(store.Survey{Now: time.Now(), Scopes: []lease.Record{r}}),
	}
}

func findingFor(t *testing.T, f *facts, role access.Role) Finding {
	found := checkUnreconciled(f).findings
	require.Len(t, found, 1)
	return found[0].redactFor(readerForUser(access.Operator{Name: "ann", Roles: []access.Role{access.Read, role}, Tenants: []string{"acme"}}))
}

func TestUnreconciled_AdvisesReopenOnlyToAReaderWhoMayRunIt(t *testing.T) {
	t.Parallel()
	const command = "forgeyard reopen " + prod + " --epoch 7 --seen TEXT"
	blocked := newClosedScopeFacts(t, lease.Record{State: lease.Blocked})
	require.Equal(t, command, findingFor(t, blocked, access.ForceRelease).Command)
	require.Empty(t, findingFor(t, blocked, access.Read).Command)
	require.Equal(t, lease.AskOperator+".", findingFor(t, blocked, access.Read).Advice)

	quarantined := newClosedScopeFacts(t, lease.Record{State: lease.Quarantined})
	require.Equal(t, command, findingFor(t, quarantined, access.Admin).Command)
	require.Empty(t, findingFor(t, quarantined, access.ForceRelease).Command)
	require.Contains(t, findingFor(t, quarantined, access.ForceRelease).Advice, string(access.Admin))
}

func TestUnreconciled_NamesTheSilentNodesAfterADataLoss(t *testing.T) {
	t.Parallel()
	f := newClosedScopeFacts(t, lease.Record{State: lease.Blocked, Forgotten: true, ForgottenAt: time.Now()})
	require.Equal(t, "forgeyard evidence "+prod, findingFor(t, f, access.ForceRelease).Command, "the nodes could not be read")

	f.silentNodes = map[tenantDataLoss][]string{dataLossOf(f.Scopes[0]): {"node-b"}}
	require.Equal(t, "forgeyard reopen "+prod+" --epoch 7 --without node-b --seen TEXT", findingFor(t, f, access.ForceRelease).Command)

	f.history.Pause = time.Minute
	require.Contains(t, findingFor(t, f, access.ForceRelease).Advice, "Wait until the nodes have reported")
}
