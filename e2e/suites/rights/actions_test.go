package rights_test

// action is a row of the table. A {name} in its texts stands for a value of the target, which
// furnish lists.
type action struct {
	name    string
	call    string // service and method
	request string // as JSON
	command string // arguments of forgeyard
	page    string // of the dashboard; after POST, its query is the form

	roles  []string // each is enough, and so is admin
	admits []string // roles that are enough for another form of the same call
	level  level

	lists   string // of a list: it has this text if the caller may see the target
	refusal string // the answer of a rule to a caller with the right; most decisions must change nothing

	neverHides  bool // it names the missing role without looking whether the target exists
	neverDenies bool // the role to read does not show that the target exists
}

const service = "ConcurrencyService."

// allActions run in this order.
func allActions() [][]action {
	return [][]action{readActions(), decisionActions(), reservationActions(), adminActions(), siteActions()}
}

func readActions() []action {
	rows := []action{
		{name: "status", page: "/legend", call: service + "GetStatus", command: "concurrency status", level: anywhere},
		{name: "doctor", page: "/authority", call: "DoctorService.RunChecks", command: "concurrency doctor", level: anywhere, refusal: "RESULT"},
		{name: "devices", page: "/devices", call: "DeviceService.ListDevices", command: "devices", level: anywhere},
		{name: "scopes", page: "/scopes", call: "ScopeService.ListScopes", command: "scopes", lists: "{scope}"},
		{name: "leases", page: "/leases", call: service + "ListLeases", command: "concurrency leases", lists: "{scope}"},
		{name: "waiters", page: "/waiting", call: service + "ListWaiters", command: "concurrency waiters", lists: "{scope}"},
		{name: "effects", page: "/calls", call: service + "ListEffects", command: "concurrency effects", lists: "{scope}"},
		{name: "blocked", page: "/blocked", call: service + "ListBlocked", command: "concurrency blocked", lists: "{scope}"},
		{name: "reservations", page: "/reservations", call: service + "ListReservations", command: "concurrency reservations", lists: "{scope}"},
		{name: "nodes", page: "/nodes", call: service + "ListNodes", command: "concurrency nodes", level: inTenant, lists: "{node}"},
		{name: "idempotency", call: service + "ListIdempotency", command: "concurrency idempotency", level: onTenant, lists: "{attempt}"},
		{name: "explain", page: "/scope?s={scope}", call: service + "ExplainScope", request: `{"scope":"{scope}"}`, command: "concurrency explain {scope}"},
		{name: "explain a request", page: "/job?id={waiter}", call: "RequestService.Explain", request: `{"id":"{waiter}"}`, command: "concurrency explain {waiter}"},
		{name: "evidence", page: "/scope?s={scope}-blocked", call: service + "GetEvidence", request: `{"scope":"{scope}-blocked"}`, command: "concurrency evidence {scope}-blocked"},
		{name: "preview", call: service + "Preview", request: `{"scopes":["{scope}"]}`, command: "concurrency preview {scope}"},
		{name: "audit of a scope", call: service + "ListAudit", request: `{"scope":"{scope}"}`, command: "concurrency audit {scope}"},
		{name: "audit of people", page: "/audit", call: service + "ListAudit", request: `{"actor":"person:admin"}`, command: "concurrency audit --actor admin", lists: "{scope}"},
		{name: "audit verify", call: "AuditService.VerifyAudit", command: "concurrency audit verify", level: onAllTenants},
	}
	return withRole(rows, read)
}

func decisionActions() []action {
	return withRole([]action{
		{name: "force-release", page: "POST /force-release?s={scope}&epoch=1&reason=test", call: service + "ForceRelease", refusal: "wrong-epoch",
			request: `{"command_id":"{new}","scope":"{scope}","epoch":"1","reason":"test"}`, command: "concurrency force-release {scope} --epoch 1 --reason test"},
		{name: "lower-ordinal", call: service + "LowerOrdinal", refusal: "wrong-ordinal",
			request: `{"command_id":"{new}","scope":"{scope}","from":"9","to":"1","reason":"test"}`, command: "concurrency lower-ordinal {scope} --from 9 --to 1 --reason test"},
		{name: "reconcile", call: service + "ReconcileScope", refusal: "not-blocked",
			request: `{"command_id":"{new}","scope":"{scope}","reason":"test"}`, command: "concurrency reconcile {scope} --reason test"},
		{name: "resolve", call: service + "ResolveScope", refusal: "not-reconciler",
			request: `{"command_id":"{new}","scope":"{scope}-blocked","reopen":true,"seen":"test"}`, command: "concurrency resolve {scope}-blocked --reopen test"},
		{name: "reopen", page: "POST /blocked?scope=1+{scope}-blocked&seen=test", call: "BlockedService.ReopenScopes", neverHides: true,
			request: `{"command_id":"{new}","scopes":[{"scope":"{scope}-blocked","epoch":"1"}],"seen":"test"}`},
		{name: "resolve a key", page: "POST /key?attempt={attempt}&outcome=succeeded&seen=test", call: service + "ResolveIdempotency", level: onTenant, refusal: "not-unknown",
			request: `{"attempt":"{attempt}","state":"succeeded","seen":"test"}`, command: "concurrency idempotency resolve {attempt} --outcome succeeded --seen test"},
		{name: "prioritize", page: "POST /priority?id={waiter}&priority=1&reason=test", call: "RequestService.Prioritize", roles: []string{manage},
			request: `{"command_id":"{new}","id":"{waiter}","priority":1,"reason":"test"}`, command: "concurrency prioritize {waiter} --priority 1 --reason test"},
	}, force)
}

func reservationActions() []action {
	const create, later = service + "CreateReservation", `"starts_at":"{from}","expires_at":"{until}"`
	rows := withRole([]action{
		{name: "reserve for oneself", page: "POST /reserve?on={scope}-reserved&from={from}&for=2h", call: create, roles: []string{acquire}, refusal: "conflict",
			request: `{"command_id":"{new}","on":"{scope}-reserved",` + later + `}`, command: "concurrency reserve {scope}-reserved --from {from} --until {until}"},
		{name: "reserve for another", page: "POST /reserve?on={scope}-reserved&owner=qa&from={from}&for=2h", call: create, refusal: "conflict",
			request: `{"command_id":"{new}","on":"{scope}-reserved","owner":"qa",` + later + `}`, command: "concurrency reserve {scope}-reserved --owner qa --from {from} --until {until}"},
		{name: "freeze", page: "POST /freeze?on={scope}-frozen-*&shown={scope}-frozen-*&from={from}&until={until}&reason=test", call: create,
			request: `{"command_id":"{new}","kind":"freeze","on":"{scope}-frozen-*","why":"test",` + later + `}`,
			command: "concurrency freeze {scope}-frozen-* --from {from} --until {until} --reason test"},
		{name: "drain", page: "POST /drain?s={scope}-drained&cause=other&reason=test", call: create, refusal: "conflict",
			request: `{"command_id":"{new}","kind":"drain","on":"{scope}-drained","cause":"other","why":"test"}`, command: "concurrency drain {scope}-drained --cause other --note test"},
		{name: "renew a reservation", call: service + "RenewReservation", refusal: "later",
			request: `{"command_id":"{new}","reservation":"{reservation}","expires_at":"{until}"}`, command: "concurrency reservations renew {reservation} --until {until}"},
		{name: "release a reservation", page: "POST /lift?id={reservation}", call: service + "ReleaseReservation", refusal: "ended",
			request: `{"command_id":"{new}","reservation":"{reservation}"}`, command: "concurrency reservations release {reservation}"},
		{name: "unfreeze", page: "POST /lift?id={freeze}&reason=test", call: service + "ReleaseReservation", refusal: "ended",
			request: `{"command_id":"{new}","reservation":"{freeze}","why":"test"}`, command: "concurrency unfreeze {freeze} --reason test"},
	}, manage)
	for i := range rows {
		rows[i].admits = []string{acquire}
	}
	return rows
}

func adminActions() []action {
	const decision = `{"node":"{node}","reason":"test"}`
	return withRole([]action{
		{name: "audit of nodes", call: service + "ListAudit", command: "concurrency audit", level: onAllTenants},
		{name: "create a join token", call: service + "CreateJoinToken", level: onTenant, request: `{"tenants":["{tenant}"]}`, command: "token create --tenant {tenant}"},
		{name: "join tokens", call: service + "ListJoinTokens", level: onTenant, command: "token list", lists: "{tenant}"},
		{name: "revoke a join token", call: service + "RevokeJoinToken", level: onTenant, neverDenies: true,
			request: `{"fingerprint":"{join token}"}`, command: "token revoke {join token}"},
		{name: "restore a node", call: service + "RestoreNode", level: onTenant, request: decision, command: "concurrency nodes restore {node} --reason test"},
		{name: "remove a node", call: service + "RemoveNode", level: onTenant, refusal: "has a live session",
			request: decision, command: "concurrency nodes remove {node} --reason test"},
		{name: "revoke a node", page: "POST /revoke?n={node}&name={node}&reason=test", call: service + "RevokeNode", level: onTenant, request: decision, command: "concurrency nodes revoke {node} --in-advance --reason test"},
	}, admin)
}

func withRole(rows []action, role string) []action {
	for i := range rows {
		rows[i].roles = append(rows[i].roles, role)
	}
	return rows
}
