package signin_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/signin"
)

// want is the name of the user with a warning in the log, or the error.
type want struct {
	name, warns, fails string
	withoutGroup       bool
}

type cases map[string]struct {
	scenario
	want
}

func reader(name, tenant string) access.Member {
	return access.Member{Name: name, Grants: []access.Grant{{Roles: []access.Role{access.Read}, Tenants: []string{tenant}}}}
}

func (all cases) run(t *testing.T) {
	for name, c := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			require.NoError(t, b.users.Replace(access.Directory{Users: []access.Member{reader(address, "globex")}, Groups: []access.Member{reader("sre", "acme")}}))
			o := b.signIn(t, c.scenario)
			require.NotContains(t, fmt.Sprint(o.err, o.log.All()), accessToken)
			s, ok := b.Of(next(o.response, "/"))
			require.Equal(t, c.fails == "", ok, o.err)
			if !ok {
				require.ErrorContains(t, o.err, c.fails)
				return
			}
			require.NoError(t, o.err)
			require.Equal(t, c.name, s.User.Name)
			require.Equal(t, c.name == address, s.User.MayOn(access.Read, "globex/*") == nil, "role of the address")
			require.Equal(t, !c.withoutGroup, s.User.MayOn(access.Read, "acme/*") == nil, "role of the group")
			require.Equal(t, c.warns == "", o.log.Len() == 0)
			require.Contains(t, fmt.Sprint(o.log.All()), c.warns)
		})
	}
}

func TestAnIDTokenMustBelongToThisAttemptAndClient(t *testing.T) {
	both := []string{"forgeyard", "other"}
	cases{
		"valid":       {scenario{}, want{name: address}},
		"state":       {scenario{callback: "state=other&"}, want{fails: "not begun in this browser"}},
		"denied":      {scenario{callback: "error=access_denied&"}, want{fails: "access_denied"}},
		"nonce":       {scenario{idToken: object{"nonce": "other"}}, want{fails: "another sign-in"}},
		"audience":    {scenario{idToken: object{"aud": "other"}}, want{fails: "audience"}},
		"expired":     {scenario{idToken: object{"exp": 2e9 - 60}}, want{fails: "expired"}},
		"no subject":  {scenario{idToken: object{"sub": nil}}, want{fails: `no claim "sub"`}},
		"no azp":      {scenario{idToken: object{"aud": both}}, want{name: address}},
		"own azp":     {scenario{idToken: object{"aud": both, "azp": "forgeyard"}}, want{name: address}},
		"another azp": {scenario{idToken: object{"aud": both, "azp": "other"}}, want{fails: `client "other" (claim azp)`}},
		"list in azp": {scenario{idToken: object{"azp": both}}, want{fails: "claim azp"}},
	}.run(t)
}

func TestAnUnverifiedAddressGivesNeitherRolesNorAName(t *testing.T) {
	trust, unmarked := signin.OIDCConfig{TrustEmail: true}, object{"email_verified": nil}
	denied := object{"email": "Admin@example.com", "email_verified": nil, "xms_edov": false}
	cases{
		"denied":             {scenario{idToken: object{"email_verified": false}}, want{fails: "(claim email_verified)"}},
		"Entra denies":       {scenario{idToken: denied}, want{fails: "(claim xms_edov)"}},
		"Entra verifies":     {scenario{idToken: object{"email_verified": nil, "xms_edov": true}}, want{name: address}},
		"unmarked":           {scenario{idToken: unmarked}, want{name: "sub:7", warns: address}},
		"unmarked, no group": {scenario{idToken: object{"email_verified": nil, "groups": nil}}, want{fails: "without the claim email_verified or xms_edov"}},
		"trusted":            {scenario{cfg: trust, idToken: unmarked}, want{name: address}},
		"trusted but denied": {scenario{cfg: trust, idToken: denied}, want{fails: "has not verified"}},
		"subject as address": {scenario{idToken: object{"email": "sub:8"}}, want{fails: "not an address"}},
		"address as subject": {scenario{idToken: object{"email_verified": nil, "sub": "A@b"}}, want{name: "sub:A%40b", warns: address}},
		"another name claim": {scenario{cfg: signin.OIDCConfig{NameClaim: "sub"}, idToken: denied}, want{name: "7"}},
	}.run(t)
}

func TestUserInfoSuppliesWhatTheIDTokenLacks(t *testing.T) {
	thin, unmarked := object{"email": nil, "email_verified": nil, "groups": nil}, object{"email_verified": nil}
	info := func(sub, email string, verified bool) object {
		return object{"sub": sub, "email": email, "email_verified": verified, "groups": "sre"}
	}
	full, bySubject := info("7", address, true), want{name: "sub:7", warns: address}
	cases{
		"all":                       {scenario{idToken: thin, userInfo: full}, want{name: address}},
		"groups":                    {scenario{idToken: object{"groups": nil}, userInfo: info("7", "other@example.com", false)}, want{name: address}},
		"verification":              {scenario{idToken: unmarked, userInfo: full}, want{name: address}},
		"denial":                    {scenario{idToken: thin, userInfo: info("7", address, false)}, want{fails: "has not verified"}},
		"denial in the token":       {scenario{idToken: object{"email": nil, "xms_edov": false}, userInfo: full}, want{fails: "has not verified"}},
		"denial in another case":    {scenario{cfg: signin.OIDCConfig{TrustEmail: true}, idToken: unmarked, userInfo: info("7", strings.ToUpper(address), false)}, want{fails: "has not verified"}},
		"verifies another address":  {scenario{idToken: unmarked, userInfo: info("7", "other@example.com", true)}, bySubject},
		"token verifies no address": {scenario{idToken: object{"email": nil}, userInfo: object{"sub": "7", "email": address}}, bySubject},
		"name of another user":      {scenario{idToken: thin, userInfo: info("8", address, true)}, want{fails: "another user"}},
		"groups of another user":    {scenario{idToken: object{"groups": nil}, userInfo: info("8", address, true)}, want{name: address, withoutGroup: true, warns: "another user"}},
		"without TLS":               {scenario{idToken: thin, userInfo: full, scheme: "http"}, want{fails: "is not https"}},
		"failure, name known":       {scenario{idToken: object{"groups": nil}, userInfo: object{}}, want{name: address, withoutGroup: true, warns: "401"}},
		"failure, name unknown":     {scenario{idToken: unmarked, userInfo: object{}}, want{fails: "401"}},
	}.run(t)
}

func TestNameAndGroupsMayBeNestedClaims(t *testing.T) {
	nested, roles := signin.OIDCConfig{GroupsClaim: "realm_access.roles"}, object{"roles": []string{"sre"}}
	const dotted = "https://example.com/groups"
	cases{
		"ID token": {scenario{cfg: nested, idToken: object{"groups": nil, "realm_access": roles}}, want{name: address}},
		"UserInfo": {scenario{cfg: nested, idToken: object{"groups": nil}, userInfo: object{"sub": "7", "realm_access": roles}}, want{name: address}},
		"own dots": {scenario{cfg: signin.OIDCConfig{GroupsClaim: dotted}, idToken: object{"groups": nil, dotted: "sre"}}, want{name: address}},
		"name":     {scenario{cfg: signin.OIDCConfig{NameClaim: "user.id"}, idToken: object{"user": object{"id": "u1"}}}, want{name: "u1"}},
	}.run(t)
}

func TestARejectionNamesTheClaim(t *testing.T) {
	guest := func(groups any) object { return object{"email": "guest@example.com", "groups": groups} }
	cases{
		"no name":      {scenario{idToken: object{"email": nil}}, want{fails: `no claim "email" (it has "aud", `}},
		"no groups":    {scenario{idToken: guest(nil)}, want{fails: `no claim "groups"`}},
		"nowhere":      {scenario{idToken: guest(nil), userInfo: object{"sub": "7", "roles": "sre"}}, want{fails: `nor has UserInfo (it has "roles", "sub")`}},
		"empty":        {scenario{idToken: guest([]string{})}, want{fails: `"groups" is empty`}},
		"object":       {scenario{idToken: guest(object{"sre": true})}, want{fails: `"groups" has the wrong type`}},
		"other groups": {scenario{idToken: guest([]string{"/sre", "a\nb"})}, want{fails: `"groups" ("/sre", "a\nb")`}},
		"many groups":  {scenario{idToken: guest(make([]int, 500))}, want{fails: "and 480 more"}},
	}.run(t)
}

func TestGroupOverageIsNamedWithItsRemedy(t *testing.T) {
	const remedy = "Groups assigned to the application"
	overage := func(email string) object {
		return object{"email": email, "groups": nil, "_claim_names": object{"groups": "src1"}, "_claim_sources": object{"src1": object{}}}
	}
	cases{
		"no role":   {scenario{idToken: overage("guest@example.com")}, want{fails: remedy}},
		"own role":  {scenario{idToken: overage(address)}, want{name: address, withoutGroup: true, warns: remedy}},
		"hasgroups": {scenario{idToken: object{"email": "guest@example.com", "groups": nil, "hasgroups": true}}, want{fails: remedy}},
	}.run(t)
}

func TestManyGroupsFitIntoTheCookie(t *testing.T) {
	b := setup(t)
	var names []string
	var groups []access.Member
	for i := range 300 {
		names = append(names, fmt.Sprintf("%036d", i))
		groups = append(groups, reader(names[i], fmt.Sprint("team-", i)))
	}
	require.NoError(t, b.users.Replace(access.Directory{Groups: groups}))
	require.ErrorContains(t, b.signIn(t, scenario{idToken: object{"groups": names}}).err, "is in 300 groups with a role")

	o := b.signIn(t, scenario{idToken: object{"groups": names[:250]}})
	require.NoError(t, o.err)
	for _, line := range o.response.Header().Values("Set-Cookie") {
		require.LessOrEqual(t, len(line), 4096)
	}
	require.NoError(t, b.users.Replace(access.Directory{Groups: groups[1:]}))
	s, _ := b.Of(next(o.response, "/"))
	for i := range groups {
		require.Equal(t, 0 < i && i < 250, s.User.MayOn(access.Read, fmt.Sprintf("team-%d/*", i)) == nil, i)
	}
}

func TestSignInReturnsToItsPageIfThatFitsIntoTheCookie(t *testing.T) {
	for page, want := range map[string]string{"/leases": "/leases", "/leases?q=" + strings.Repeat("x", 4000): "/"} {
		o := setup(t).signIn(t, scenario{next: page})
		require.NoError(t, o.err)
		require.Equal(t, want, o.next)
	}
}

func TestCookieWithoutProviderGivesNoName(t *testing.T) {
	b := setup(t)
	var old struct { // a ticket without its provider
		Token   []byte    `json:"t,omitempty"`
		Name    string    `json:"n,omitempty"`
		Groups  []string  `json:"g,omitempty"`
		Secret  string    `json:"s"`
		Expires time.Time `json:"e"`
	}
	o := b.signIn(t, scenario{idToken: object{"email_verified": nil}})
	require.True(t, b.ReadTicket(next(o.response, "/"), &old))
	require.Equal(t, "sub:7", old.Name)
	require.Equal(t, []string{"sre"}, old.Groups)

	isAcceptedBy := func(replica bench) bool {
		w := httptest.NewRecorder()
		require.NoError(t, b.WriteTicket(w, old))
		_, ok := replica.Of(next(w, "/"))
		return ok
	}
	old.Name = address
	require.False(t, isAcceptedBy(b))
	require.False(t, isAcceptedBy(setup(t)), "a replica without a provider")
	hash := access.Hash(token)
	old.Token = hash[:]
	old.Name = ""
	old.Groups = nil
	require.True(t, isAcceptedBy(b))
}

func TestASessionEndsWithTheTrustInItsAddress(t *testing.T) {
	o := setup(t).signIn(t, scenario{cfg: signin.OIDCConfig{TrustEmail: true}, idToken: object{"email_verified": nil}})
	for _, trusted := range []bool{true, false} {
		restarted := setup(t)
		o.cfg.TrustEmail = trusted
		signin.NewOIDC(o.cfg, restarted.Sessions, zap.NewNop())
		_, ok := restarted.Of(next(o.response, "/"))
		require.Equal(t, trusted, ok)
	}
}
