package dashboard_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

const busyTable = "[data-live=busy]"

// liveTable is the table of busy scopes on the first page, with the holds that fill it.
type liveTable struct {
	*stack
	node     *cluster.Sidecar
	holdKeys map[string]string // by scope
}

func (l *liveTable) addRow(name string) {
	scope := "acme/environment:" + name
	l.holdKeys[scope] = l.acquireScopes(l.node, "deployment:job-of-"+name, scope).GetHoldKey()
}

func (l *liveTable) removeRow(scope string) {
	_, err := l.node.Local().Release(l.t.Context(), l.holdKeys[scope])
	require.NoError(l.t, err)
}

// listRows returns the scopes of the table from the top.
func listRows(b *browser) []string {
	const script = `[...document.querySelectorAll("` + busyTable + ` td.main a")].map((a) => new URL(a.href).searchParams.get("s")).join(" ")`
	return strings.Fields(b.runStep("run", script))
}

func rowLink(scope string) string { return fmt.Sprintf(`%s td.main a[href$=%q]`, busyTable, scope) }

func requireScopePage(b *browser, scope string) {
	b.t.Helper()
	address, err := url.Parse(b.runStep("waitForPath", "/scope"))
	require.NoError(b.t, err)
	require.Equal(b.t, scope, address.Query().Get("s"))
}

// clickAfterUpdate clicks where the pointer rests, as soon as the link there has become another one. Only a script
// in the page is sure to be faster than a user's reaction.
const clickAfterUpdate = `addEventListener("pointermove", ({ clientX, clientY }) => {
	const linkAtPointer = () => document.elementFromPoint(clientX, clientY).closest("a");
	const aimedAt = linkAtPointer()?.href;
	if (!aimedAt) return;
	new MutationObserver(() => {
		if (linkAtPointer()?.href === aimedAt) return;
		const event = { clientX, clientY, pointerType: "mouse", bubbles: true, cancelable: true, detail: 1 };
		for (const type of ["pointerdown", "pointerup", "click"]) document.elementFromPoint(clientX, clientY).dispatchEvent(new PointerEvent(type, event));
	}).observe(document.body, { childList: true, subtree: true });
})`

func TestChromiumKeepsTheFirstPageLive(t *testing.T) {
	t.Parallel()
	runOnEachStack(t, nil, func(t *testing.T, s *stack, name string) {
		table := &liveTable{stack: s, node: s.startNode("node-a", "", steadySession()), holdKeys: map[string]string{}}
		for _, row := range []string{"alpha", "bravo", "delta"} {
			table.addRow(row)
		}
		desktop := s.newSignedInBrowser(t, "oncall-1", "desktop")
		phone := s.newSignedInBrowser(t, "oncall-1", "phone")
		desktop.runStep("see", "job-of-delta")
		phone.runStep("see", "job-of-delta")

		desktop.runStep("hover", rowLink("acme/environment:bravo"))
		phone.runStep("tap", busyTable+" td .st")
		table.addRow("gamma")
		for _, b := range []*browser{desktop, phone} {
			b.runStep("see", "job-of-gamma")
			require.NotContains(t, b.runStep("run", "document.body.innerText"), "This page has changed")
		}

		rows := listRows(desktop)
		desktop.runStep("hover", rowLink(rows[1]))
		desktop.runStep("pressMouse")
		table.removeRow(rows[0])
		phone.runStep("waitForAbsence", rowLink(rows[0]))
		require.Equal(t, rows, listRows(desktop), "no row moves while the button is down")
		desktop.runStep("releaseMouse")
		requireScopePage(desktop, rows[1])

		desktop.runStep("open", "/")
		desktop.runStep("waitForAbsence", rowLink(rows[0]))
		desktop.runStep("hover", ".brand")
		desktop.runStep("run", clickAfterUpdate)
		desktop.runStep("hover", rowLink(rows[2]))
		table.removeRow(rows[2])
		requireScopePage(desktop, rows[2])

		desktop.runStep("open", "/")
		desktop.checkShownPage(name + "-live")
	})
}

func holderLink(name string) string {
	return fmt.Sprintf(`%s a:has-text("job-of-%s")`, busyTable, name)
}

// watchPointer defines linkAtPointer, and records whether the latest click was allowed to open its link.
const watchPointer = `addEventListener("pointermove", ({ clientX, clientY }) => {
	window.linkAtPointer = () => document.elementFromPoint(clientX, clientY).closest("a");
});
addEventListener("click", (e) => { window.wasClickRejected = e.defaultPrevented; }, { capture: true })`

func TestChromiumKeepsTheRowUnderARestingPointer(t *testing.T) {
	t.Parallel()
	findChromium(t)
	rule := map[string]any{"match": prod, "reopen_after": "30m"}
	s := startStack(t, cluster.Serving{Policy: map[string]any{"version": 1, "rules": []any{rule}}})
	table := &liveTable{stack: s, node: s.startNodeWithHosts(), holdKeys: map[string]string{}}
	for _, row := range []string{"alpha", "bravo", "delta"} {
		table.addRow(row)
	}
	s.signInAs("oncall-1")
	b := s.newSignedInBrowser(t, "oncall-1", "desktop")
	b.runStep("see", "job-of-delta")
	b.runStep("run", watchPointer)
	requireLinkAtPointer := func(text string) {
		t.Helper()
		require.Contains(t, b.runStep("run", "linkAtPointer()?.textContent"), text)
	}

	b.runStep("hover", holderLink("bravo"))
	s.cancelWithEightConnections(table.node, prod)
	b.runStep("see", "Timed blocks")
	requireLinkAtPointer("job-of-bravo")

	b.runStep("hover", ".nav a")
	require.Equal(t, "0", b.runStep("run", "scrollY"), "the spacer below has gone")
	b.runStep("hover", holderLink("bravo"))
	s.mustRun("reopen", prod, "--seen", "nothing runs")
	b.runStep("waitForAbsence", ".timed")
	requireLinkAtPointer("job-of-bravo")

	b.runStep("hover", ".nav a")
	require.Equal(t, "0", b.runStep("run", `document.querySelector("main").clientTop`), "the spacer above has gone")
	first := listRows(b)[0]
	b.runStep("hover", rowLink(first))
	table.removeRow(first)
	b.runStep("waitForAbsence", rowLink(first))
	requireLinkAtPointer(listRows(b)[0])
	b.runStep("run", "new Promise((resolve) => setTimeout(resolve, 600))") // longer than reactionTime in live.js
	b.runStep("pressMouse")
	b.runStep("releaseMouse")
	require.Equal(t, "true", b.runStep("run", "window.wasClickRejected"), "the next row takes no click")

	b.runStep("see", "Click again.")
	b.runStep("pressMouse")
	b.runStep("releaseMouse")
	b.runStep("waitForPath", "/scope")
	b.runStep("open", scopePage(prod))
	b.checkShownPage("scope-earlier-holders")
}
