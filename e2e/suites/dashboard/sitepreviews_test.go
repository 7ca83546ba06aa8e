package dashboard_test

import (
	"regexp"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/web"
)

// requireDomain requires that the preview of a form has this owner, standby and state, and that the
// page of the domain has the same after the decision.
func (c *scene) requireDomain(form *web.Page, owner, standby, state string, decide func()) {
	c.t.Helper()
	require.Equal(c.t, outcome{"Domain": {europe}, "Owner": {owner}, "Standby": {standby}, "State": {state}}, onlyPreview(c.t, form))
	decide()
	want := regexp.MustCompile(`State ` + state + ` .*Owner ` + owner + `\b.* Standby ` + standby)
	require.EventuallyWithT(c.t, func(t *assert.CollectT) {
		assert.Regexp(t, want, c.v.open(domainPagePath("/domain", europe)).Text())
	}, waitTimeout, often)
}

func moveDomain(c *scene) {
	node := c.start(cluster.Serving{More: asSite(c.t, "east")})
	west := c.withWest()
	confirm := []string{"site", "west", "reason", "a test", "name", europe}
	formOf := func(path string) *web.Page { return c.v.waitForText(domainPagePath(path, europe), "Owner") }

	form := formOf("/standby")
	c.requireDomain(form, "east", "west", "ok", func() { c.submitUntilAccepted(form, "Name it", confirm...) })
	form = formOf("/standby")
	require.Equal(c.t, []string{"letting-go"}, onlyPreview(c.t, form)["State"])
	require.NoError(c.t, west.Authority.Pause()) // so that it does not respond yet
	c.requireDomain(form, "east", "west", "letting-go", func() { c.submitUntilAccepted(form, "Dismiss west", "reason", "a test", "name", europe) })
	require.NoError(c.t, west.Authority.Resume())
	c.v.waitForText(domainPagePath("/domain", europe), "none: no other site")

	c.mustRun("reserve", berlin, "--from", "20h", "--for", "1h")
	form = c.v.waitForText(domainPagePath("/handover", europe), "This would be rejected. "+europe+" cannot be handed over yet")
	c.v.pressUntilText("Nothing was changed. "+europe+" cannot be handed over yet", form, "Hand it over", confirm...)
	c.startJobs(node, "acme/environment:eu-paris", "web-6")
	form = c.v.press(form, "Preview", "site", "west", "drop-reservations", "on")
	require.NotContains(c.t, form.Text(), "This would be rejected")
	c.v.pressUntilText("1 lease is left", form, "Hand it over", append(confirm, "drop-reservations", "on")...)
	c.v.waitForText(domainPagePath("/domain", europe), "Standby west")
	cancel := formOf("/cancel-handover")
	c.requireDomain(cancel, "east", "west", "ok", func() { c.submitUntilAccepted(cancel, "Keep it at east") })

	form = formOf("/handover")
	require.Equal(c.t, []string{"unfetched"}, onlyPreview(c.t, form)["State"])
	c.submitUntilAccepted(form, "Hand it over", confirm...)
	require.NoError(c.t, west.Authority.Pause()) // so that it does not fetch the domain yet
	c.requireDomain(form, "west", "east", "unfetched", c.jobs["web-6"].stop)
	require.NoError(c.t, west.Authority.Resume())
	c.v.waitForText(domainPagePath("/domain", europe), "State elsewhere")
	takeDomainBack(c, west)
}

func takeDomainBack(c *scene, west *stack) {
	require.NoError(c.t, west.Authority.Kill())
	form := c.v.pressUntilText("You say that", c.v.open(domainPagePath("/take-over", europe)), "Check", "from", "west", "down_since", "2 minutes ago", "reason", "a test")
	require.Contains(c.t, form.Text(), "east owns 1 domain "+europe+". When west comes back, it asks first and is the standby.")
	require.Contains(c.t, form.Text(), "Scopes stay blocked until an operator opens them")
	c.submitUntilAccepted(form, "Take over from west", "name", "west")
	require.Regexp(c.t, `State unseen .*Owner east Standby west`, c.v.waitForText(domainPagePath("/domain", europe), "State unseen").Text())
	require.Contains(c.t, c.mustRun("explain", berlin), "blocked")

	form = c.v.press(c.v.open(domainPagePath("/open-domain", europe)), "Preview", "scopes", "on")
	c.requireDomain(form, "east", "west", "ok", func() { c.submitUntilAccepted(form, "Open it", "scopes", "on", "seen", "nothing ran", "name", europe) })
}
