package recovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
)

func TestDeclaration_IsLostUnlessTheStoreHasItOrALaterVisit(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	acme := []string{"acme"}
	hooks := []store.ResetHook{{Match: "acme/device:*"}}
	d := Declaration{Visit: store.Visit{Node: "lab", Tenants: acme}, Hooks: store.DeclaredHooks{Hooks: hooks}, At: at}
	for _, tt := range []struct {
		name                  string
		stored                store.Node
		lacksNode, lacksHooks bool
	}{
		{"a node of another tenant", store.Node{Tenants: []string{"beta"}}, true, true},
		{"an earlier visit", store.Node{Tenants: acme, SeenAt: at.Add(-time.Hour)}, false, true},
		{"its visit alone", store.Node{Tenants: acme, SeenAt: at}, false, true},
		{"its hooks", store.Node{Tenants: acme, SeenAt: at, ResetHooks: hooks}, false, false},
		{"a later visit without hooks", store.Node{Tenants: acme, SeenAt: at.Add(time.Second)}, false, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			lacksNode, lacksHooks := d.FindLoss([]store.Node{tt.stored})
			require.Equal(t, tt.lacksNode, lacksNode)
			require.Equal(t, tt.lacksHooks, lacksHooks)
		})
	}
}
