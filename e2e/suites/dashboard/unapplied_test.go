package dashboard_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

func fillFreeze(b *browser, reason string) {
	b.runStep("open", "/freeze?on=acme/*&until=2h")
	b.runStep("fill", "Why?", reason)
}

func TestChromiumKeepsAFormThatWasNotApplied(t *testing.T) {
	t.Parallel()
	findChromium(t)
	db, err := pgtest.New(t.Context(), pgtest.Options{})
	require.NoError(t, err)
	t.Cleanup(db.Stop)
	s := startStack(t, cluster.Serving{PostgresURL: db.URL("postgres")})
	other := s.signInAs("oncall-2")
	b := s.newSignedInBrowser(t, "oncall-1", "desktop")

	fillFreeze(b, "the <b>sale")
	b.runStep("sendForm", "Sign out")
	b.runStep("click", "Freeze 0")
	b.checkPage("form-signed-out", "Your form was not applied")
	require.NotRegexp(t, "secret|command", b.runStep("run", "location.href"))
	b.signIn(tokenOf("oncall-1"))
	require.NotContains(t, s.mustRun("reservations"), "sale")
	b.runStep("click", "Freeze 0")
	b.runStep("see", "the <b>sale")

	fillFreeze(b, "the audit")
	db.Kill()
	other.waitForText("/", "cannot read its database")
	b.runStep("click", "Freeze 0")
	b.checkErrorPage("form-outage", "Your text: the audit", "503")
	require.Regexp(t, "Nothing was changed|It is unknown whether", b.readPage())
	require.NoError(t, db.Start(t.Context()))
	other.waitForText("/reservations", "sale")
	b.runStep("click", "Send it again")
	b.runStep("see", "is in force")
	require.Equal(t, 1, strings.Count(s.mustRun("reservations"), "the audit"))
}

func TestChromiumStoresThePreviewedReservation(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	s.signInAs("oncall-1")
	b := s.newSignedInBrowser(t, "oncall-1", "desktop")
	b.runStep("open", "/reserve")
	b.runStep("fill", "Scope", prod)
	b.runStep("fill", "For how long", "2h")
	b.runStep("fill", "For whom", "developer")
	b.runStep("click", "Preview")
	b.checkPage("reserve-preview", "It is for developer. Units: 1.")
	end := regexp.MustCompile(`Until\s+(.* UTC)`).FindStringSubmatch(b.readPage())[1]
	require.Contains(t, b.runStep("run", `document.querySelector("[name=shown-at]").value`), "Z", "2h counts from this time")

	b.runStep("sendForm", "Reserve it") // the first of two clicks
	b.runStep("click", "Reserve it")
	b.runStep("see", "This form was sent before.")
	id := regexp.MustCompile(`--reservation (\w{26})`).FindStringSubmatch(b.readPage())[1]
	b.runStep("open", "/reservations?id="+id)
	require.Contains(t, b.readPage(), "until "+end)
}

func TestReserve_ShowsTheIDWhenSentTwiceWithoutAPreview(t *testing.T) {
	t.Parallel()
	v := startStack(t, cluster.Serving{}).signInAs("oncall-1")
	form := v.open("/reserve")
	id := v.press(form, "Reserve it", "on", prod, "for", "2h").URL.Query().Get("id")
	require.Regexp(t, "sent before.*--reservation "+id, v.press(form, "Reserve it", "on", prod, "for", "2h").Text())
}

func TestForm_ComesBackAfterASignInInAnotherTab(t *testing.T) {
	t.Parallel()
	v := startStack(t, cluster.Serving{}).signInAs("oncall-1")
	form := v.open("/freeze?on=acme/*&until=2h")
	v.waitForSignIn("oncall-1")
	refused := v.press(form, "Freeze 0", "reason", "sale")
	require.Regexp(t, "Nothing was changed.*Your text: sale", refused.Text())
	require.Equal(t, "sale", v.click(refused, "Back to the form").Value("reason"))
}
