package dashboard_test

import (
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// guardedFields returns the fields of a form, which are given as names and values in turns.
func (v visitor) guardedFields(values ...string) url.Values {
	fields := url.Values{"secret": {v.open("/legend").Value("secret")}, "command": {ulid.Make().String()}}
	for i := 0; i < len(values); i += 2 {
		fields.Add(values[i], values[i+1])
	}
	return fields
}

func TestFreeze_DecidesOnlyWhatItsPreviewHasShown(t *testing.T) {
	t.Parallel()
	const start, end = "Saturday 7 January 2090, 18:00:00 UTC", "Monday 9 January 2090, 00:00:00 UTC"
	s := startStack(t, cluster.Serving{})
	v := s.signInAs("oncall-1")
	form := v.press(v.open("/freeze"), "Preview", "on", "acme/environment:*", "from", "2090-01-07 18:00", "until", "monday", "reason", "sale")
	require.Contains(t, form.Text(), "From "+start)
	require.Contains(t, form.Text(), "Until "+end)
	require.Equal(t, "sale", form.URL.Query().Get("reason"), "Back can load the preview again")
	require.False(t, form.URL.Query().Has("secret"))

	for field, edited := range map[string]string{"on": "acme/*", "from": "2090-01-07 19:00", "until": "tuesday"} {
		again := v.press(form, "Freeze 0", field, edited)
		require.Contains(t, again.Text(), "Nothing was changed. The preview did not show", field)
		require.Contains(t, again.HTML, "data-posted")
	}
	require.NotContains(t, s.mustRun("reservations"), "sale")

	result := v.press(form, "Freeze 0").Text()
	require.Contains(t, result, "is planned, and not in force yet: from "+start+" until "+end)
	require.Contains(t, result, "freeze from 7 Jan 2090")
	require.Contains(t, v.open("/audit").Text(), "from 2090-01-07 18:00:00 UTC until")
	require.Contains(t, s.mustRun("audit", "acme/*"), "from 2090-01-07 18:00:00 UTC until")
}

func TestReserve_ShowsTheFlagAndWhoHasCancelled(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	first, second := s.signInAs("oncall-1"), s.signInAs("oncall-2")
	result := first.press(first.open("/reserve"), "Reserve it", "on", prod, "for", "2h")
	id := result.URL.Query().Get("id")
	for _, path := range []string{"/", "/reservations", "/reserve", "/lift?id=" + id, scopePage(prod)} {
		first.waitForText(path, "--reservation "+id)
	}

	late := second.open("/lift?id=" + id)
	require.Contains(t, first.press(first.open("/lift?id="+id), "Cancel the", "reason", "postponed").Text(), "oncall-1 decided that: postponed")
	refused := second.press(late, "Cancel the", "reason", "not needed")
	require.Equal(t, http.StatusConflict, refused.Status)
	require.Contains(t, refused.Text(), `oncall-1 decided that: "postponed". Your reason was not recorded`)
	_, out := s.RunAsOperator("reservations", "release", id)
	require.Regexp(t, "nothing was changed: .*oncall-1 has ended it", out)
}

func TestReserve_WarnsOfTheWeekdayOfToday(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	v := s.signInAs("oncall-1")
	today := time.Now().UTC().Weekday()
	form := v.press(v.open("/reserve"), "Reserve it", "on", prod, "from", today.String(), "for", "2h")
	_, out := s.RunAsOperator("reserve", pool, "--from", today.String(), "--for", "2h")
	if time.Now().UTC().Weekday() != today {
		t.Skip("the day has changed")
	}
	require.Contains(t, form.Text(), "This does not start today.")
	require.Contains(t, v.press(form, "Reserve it").Text(), "not in force yet: from "+today.String())
	require.Contains(t, out, "means next week: "+today.String())
	require.Regexp(t, `--reservation \w{26}`, out)
}

func TestUnfreeze_NamesWhoHasLiftedBefore(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	s.mustRun("freeze", "acme/*", "--for", "1h", "--reason", "sale")
	s.mustRun("unfreeze", "acme/*", "--reason", "over")
	code, out := s.RunAsOperator("unfreeze", "acme/*", "--reason", "again")
	require.NotZero(t, code)
	require.Regexp(t, "nothing was changed.*admin has ended it", out)
}

func TestForceRelease_SaysThatNothingWasChanged(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{Policy: policyOf(poolRule())})
	node := s.startNode("node-a", "", steadySession())
	epoch := strconv.FormatUint(s.acquireScopes(node, "run:twin", pool).GetEpoch(), 10)
	s.acquireScopes(node, "run:twin", pool)
	first, second := s.signInAs("oncall-1"), s.signInAs("oncall-2")
	address := "/force-release?s=" + pool + "&epoch=" + epoch
	first.press(first.open(address), "End twin", "reason", "hangs", "holder", "twin")

	form := first.open(address)
	require.Contains(t, form.Text(), "You cannot approve your own request.")
	own := first.press(form, "End twin", "reason", "really", "holder", "twin")
	require.Equal(t, http.StatusConflict, own.Status)
	require.Contains(t, own.Text(), "You have requested this force release yourself")

	late := first.open(address)
	second.press(second.open(address), "End twin", "reason", "agreed", "holder", "twin")
	require.Contains(t, first.press(late, "End twin", "reason", "too late", "holder", "twin").Text(), "oncall-2 decided that: agreed")
	_, out := s.RunAsOperator("force-release", pool, "--epoch", epoch, "--reason", "too late")
	require.Contains(t, out, "oncall-2 force-released this lease")
	require.Contains(t, first.open("/audit?as=text").HTML, "force-released "+pool+" (run twin on node-a, epoch ")
}

func TestAudit_HasOneRowForEachDecision(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	gone, scopes := s.startNode("node-a", "", shortSession()), serviceScopes(4)
	s.acquireScopes(gone, "run:lost", scopes...)
	require.NoError(t, gone.Kill())
	v := s.signInAs("oncall-1")
	page := v.waitForText("/blocked?select=all", "One decision can open 4.")
	boxes := regexp.MustCompile(`name="scope" value="(.*?)"`).FindAllStringSubmatch(page.HTML, -1)
	require.Len(t, boxes, 4)

	for _, ticked := range [][][]string{boxes[:2], boxes[2:3], boxes[3:]} {
		fields := v.guardedFields("seen", "the old version runs")
		for _, box := range ticked {
			fields.Add("scope", box[1])
		}
		require.Equal(t, http.StatusOK, v.requirePage(v.Post(t.Context(), "/blocked", fields)).Status)
	}
	audit := v.open("/audit").Text()
	require.Contains(t, audit, "3 decisions")
	require.Equal(t, 1, strings.Count(audit, "One decision: all 2"))
}
