package dashboard_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestThePageOfABlockedScopeShowsHoldersAndQueueOfAnEarlierTime(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	node, v := s.startNode("node-a", "", steadySession()), s.signInAs("developer")
	jobs := []job{s.startJob(node, "run:web-5", prod), s.startJob(node, "run:web-6", prod), s.startJob(node, "run:web-7", prod)}
	for _, j := range jobs {
		j.stop()
		j.wait()
	}
	s.killJobDuringWrite(node, "run:web-8", prod)
	s.waitForOutput(prod, "blocked")

	now := v.open(scopePage(prod))
	require.Regexp(t, `History.*run web-8.*run web-7.*run web-6.*run web-5`, now.Text())
	require.Contains(t, v.open(scopePage(prod)+"&at=now").Text(), "had no holder. No job was waiting.")
	page := v.open(scopePage(prod) + "&at=now")
	for range 3 {
		page = v.click(page, "Previous holder")
	}
	require.Regexp(t, `was held by run web-6\. 1 job was waiting\..*1st run web-7 waited from .* granted at .*Earlier holders.*run web-5`, page.Text())
	require.Contains(t, v.click(page, "Next holder").Text(), "was held by run web-7. No job was waiting.")

	for _, at := range []string{"400+days+ago", time.Now().UTC().Add(time.Hour).Format(time.RFC3339)} {
		wrong := v.open(scopePage(prod) + "&at=" + at)
		require.Equal(t, http.StatusBadRequest, wrong.Status)
		require.Contains(t, wrong.Text(), "retention.ended")
	}
}
