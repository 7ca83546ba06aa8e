package rpc_test

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParametersAreReadAsPeopleTypeThem(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.join("node-a", "acme").hold(prod)
	get := func(path, name, value string) map[string]any {
		return b.sendRaw("reader", "GET", "/v1/concurrency/"+path+name+"="+url.QueryEscape(value), "").body
	}
	frozen := b.sendRaw("admin", "POST", "/v1/concurrency/reservations", "\ufeff"+`{"kind": "freeze", "on": "acme/device:*", "why": "audit", "last": "2 hours"}`, "Idempotency-Key", "k")
	require.Equal(t, 200, frozen.status, frozen.body)
	audit := "audit?by=people&"
	require.NotEmpty(t, get(audit, "since", "24 Dec 1999 6pm Europe/Berlin")["entries"])
	require.Equal(t, []any{}, get(audit, "until", "24 Dec 1999 6pm Europe/Berlin")["entries"])
	require.Contains(t, get(audit, "since", "03/04/2027")["detail"], `since "03/04/2027": can mean 3 April`)

	leases := get("leases?", "limit", "1,000")["leases"].([]any)
	holder := leases[0].(map[string]any)["lease"].(map[string]any)["holder"].(map[string]any)
	kind, id := holder["kind"].(string), holder["id"].(string)
	for _, printed := range []string{kind + ":" + id + ".", kind + " " + id, kind + ` "` + id + `"`} {
		require.Len(t, get("leases?", "holder", printed)["leases"], 1, printed)
	}
}
