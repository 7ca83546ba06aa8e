package rights_test

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/web"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// expectedOnPages differs from the API in two ways. Every page needs the role to read. And a form
// that asks for a name looks its target up before the role.
func expectedOnPages(c caller, a action, t target) verdict {
	want := c.expectedVerdict(a, t)
	switch {
	case want == anonymous:
		return want
	case !c.hasRole(t, anywhere, read):
		return denied
	case a.name == "force-release" && !c.hasRole(t, onScope, read), a.name == "revoke a node" && !c.hasRole(t, inTenant, read):
		return hidden
	}
	return want
}

// overDashboard sends each form also if the page does not offer it to the user.
func overDashboard(s *stack) performFunc {
	pool, err := identity.LoadPool(s.CA)
	require.NoError(s.t, err)
	type session struct {
		*web.Client
		secret string
	}
	sessions := map[string]session{}
	for _, c := range allCallers() {
		browser := web.New(s.OperatorAPI, pool)
		s.t.Cleanup(browser.HTTP.CloseIdleConnections)
		_ = browser.SignIn(s.t.Context(), s.tokenOf(c.name)) // a stranger stays on the sign-in page
		p, err := browser.Get(s.t.Context(), "/legend")
		require.NoError(s.t, err)
		sessions[c.name] = session{browser, p.Value("secret")}
	}
	return func(user string, a action) (reply, error) {
		if a.page == "" {
			return reply{}, errNoWay
		}
		own := sessions[user]
		address, posted := strings.CutPrefix(a.page, "POST ")
		if !posted {
			return pageReply(own.Get(s.t.Context(), address))
		}
		path, query, _ := strings.Cut(address, "?")
		form, err := url.ParseQuery(query + "&command=" + ulid.Make().String() + "&secret=" + url.QueryEscape(own.secret))
		if err != nil {
			return reply{}, err
		}
		offer, err := own.Get(s.t.Context(), address)
		if err != nil {
			return reply{}, err
		}
		result, err := own.Post(s.t.Context(), path, form)
		if err == nil {
			err = checkOfferFitsResult(offer, result)
		}
		return pageReply(result, err)
	}
}

// checkOfferFitsResult fails if the page of a form asks for a role that its decision does not need, or offers
// a decision that is then denied. The table compares the decision with its command.
func checkOfferFitsResult(offer, result *web.Page) error {
	isPageOfForm := offer.Status == http.StatusOK && offer.URL.Path != "/blocked" && strings.Contains(offer.HTML, `<form class="panel"`)
	if !isPageOfForm {
		return nil
	}
	asksForRole := strings.Contains(offer.Text(), "This needs the role")
	isDenied := result.Status == http.StatusForbidden || result.Status == http.StatusNotFound
	if asksForRole != isDenied {
		return fmt.Errorf("%s: the decision got status %d, but its page says: %s", offer.URL, result.Status, offer.Text())
	}
	return nil
}

func pageReply(p *web.Page, err error) (reply, error) {
	if err != nil {
		return reply{}, err
	}
	if p.URL.Path == "/sign-in" {
		return reply{anonymous, p.Text()}, nil
	}
	verdicts := map[int]verdict{http.StatusOK: allowed, http.StatusConflict: allowed, http.StatusForbidden: denied, http.StatusNotFound: hidden}
	return reply{verdicts[p.Status], p.Text()}, nil
}
