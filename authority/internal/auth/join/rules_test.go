package join_test

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/auth/join"
	"github.com/forgeyard/concurrency/authority/internal/auth/join/jointest"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const (
	cluster = "https://cluster.example.com"
	account = "system:serviceaccount:ci:deployer"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// podClaims are those of a valid token, with changes. A nil value removes a claim.
func podClaims(changes map[string]any) map[string]any {
	claims := map[string]any{
		"iss": cluster, "aud": []string{"forgeyard"}, "sub": account, "exp": start.Add(48 * time.Hour).Unix(), "nbf": start.Unix(),
		"kubernetes.io": map[string]any{"namespace": "ci", "pod": map[string]any{"name": "deploy-1"}},
	}
	maps.Copy(claims, changes)
	maps.DeleteFunc(claims, func(_ string, v any) bool { return v == nil })
	return claims
}

func podRule(keysFile string) join.Rule {
	return join.Rule{
		Issuer:   cluster,
		KeysFile: keysFile,
		Audience: "forgeyard",
		Claims:   map[string]string{"sub": account},
		Tenants:  []string{"acme"},
		Nodes:    []string{"deploy-*"},
	}
}

func newRules(t *testing.T, list ...join.Rule) (*join.Rules, *clocktest.Manual) {
	t.Helper()
	require.Empty(t, join.Problems(list, 30*24*time.Hour))
	clock := clocktest.New(start)
	rules := join.NewRules(clock, zap.NewNop())
	rules.Replace(list)
	return rules, clock
}

func TestATokenIsRejectedWithTheReason(t *testing.T) {
	t.Parallel()
	key := jointest.NewKey(t, "one")
	rule := podRule(key.WriteSet())
	rule.NodeFromClaims = "{kubernetes.io/pod/name}"
	rules, _ := newRules(t, rule)
	valid := key.Sign(podClaims(nil))
	got, err := rules.Verify(t.Context(), valid, "deploy-1")
	require.NoError(t, err)
	require.Equal(t, join.Identity{Issuer: cluster, Subject: account, Rule: "join[0]", Tenants: []string{"acme"}, CertificateLife: 12 * time.Hour}, got)

	with := func(changes map[string]any) string { return key.Sign(podClaims(changes)) }
	parts, encode := strings.Split(valid, "."), base64.RawURLEncoding.EncodeToString
	for name, c := range map[string]struct{ token, node, reason string }{
		"no JWT":           {"one.two.three", "deploy-1", "is not a JWT"},
		"unsigned":         {encode([]byte(`{"alg":"none"}`)) + "." + parts[1] + ".", "deploy-1", "is not a JWT"},
		"shared secret":    {encode([]byte(`{"alg":"HS256"}`)) + "." + parts[1] + "." + parts[2], "deploy-1", "is not a JWT"},
		"too long":         {with(map[string]any{"x": strings.Repeat("x", 32<<10)}), "deploy-1", "is not a JWT"},
		"another key":      {jointest.NewKey(t, "one").Sign(podClaims(nil)), "deploy-1", "no key of join[0] verifies its signature"},
		"changed claims":   {parts[0] + "." + strings.Split(with(map[string]any{"x": 1}), ".")[1] + "." + parts[2], "deploy-1", "no key of join[0] verifies"},
		"another issuer":   {with(map[string]any{"iss": "https://other"}), "deploy-1", `no rule has its issuer "https://other"`},
		"expired":          {with(map[string]any{"exp": start.Unix()}), "deploy-1", "it expired on 2026-01-01 00:00:00 UTC"},
		"no expiry":        {with(map[string]any{"exp": nil}), "deploy-1", "it has no expiry"},
		"early":            {with(map[string]any{"nbf": start.Unix() + 61}), "deploy-1", "it is valid from 2026-01-01 00:01:01 UTC"},
		"another audience": {with(map[string]any{"aud": "vault"}), "deploy-1", `its audience is "vault"`},
		"no audience":      {with(map[string]any{"aud": nil, "AUD": "forgeyard"}), "deploy-1", `its audience is ""`},
		"another account":  {with(map[string]any{"sub": "guest\n"}), "deploy-1", `its claim sub is "guest\n", which join[0].claims does not accept`},
		"no account":       {with(map[string]any{"sub": nil}), "deploy-1", "it has no claim sub"},
		"wrong name":       {valid, "runner-1", "join[0].nodes allows the node names deploy-*, not runner-1"},
		"another pod":      {valid, "deploy-2", `allows it the node name "deploy-1", not deploy-2`},
		"no pod":           {with(map[string]any{"kubernetes.io": nil}), "deploy-1", "it has no claim kubernetes.io/pod/name"},
	} {
		_, err := rules.Verify(t.Context(), c.token, c.node)
		require.ErrorAs(t, err, new(*join.RefusedError), name)
		require.ErrorContains(t, err, c.reason, name)
		require.NotContains(t, err.Error(), strings.Split(c.token, ".")[1], name)
		require.NotContains(t, err.Error(), account, name)
	}
	_, err = (*join.Rules)(nil).Verify(t.Context(), valid, "deploy-1")
	require.ErrorContains(t, err, "has no rule for identity tokens")
}

func TestClaimsOfEveryTypeMatchAsTheConfigurationWritesThem(t *testing.T) {
	t.Parallel()
	key := jointest.NewKey(t, "")
	var cfg struct {
		Join []join.Rule `config:"join"`
	}
	require.NoError(t, conffile.Parse(&cfg, []byte(`
join:
  - keys_file: `+key.WriteSet()+`
    audience: forgeyard
    claims: {project_id: 9007199254740993, protected: true, groups: sre, ref: release/*, kubernetes.io/namespace: ci, "https://example.com/team": shop}
    tenants: [acme]
    nodes: [job-*]
    node_from_claims: job-{job_id}
`)))
	rules, _ := newRules(t, cfg.Join...)
	claims := podClaims(map[string]any{
		"project_id": json.Number("9007199254740993"), "protected": true, "groups": []string{"dev", "sre"}, "ref": "release/1", "job_id": 7, "https://example.com/team": "shop",
	})
	_, err := rules.Verify(t.Context(), key.Sign(claims), "job-7")
	require.NoError(t, err)
	claims["project_id"] = json.Number("9007199254740992")
	_, err = rules.Verify(t.Context(), key.Sign(claims), "job-7")
	require.ErrorContains(t, err, "its claim project_id")
}

func TestTheFirstRuleThatAcceptsGrantsAndTheNearestOneExplains(t *testing.T) {
	t.Parallel()
	key := jointest.NewKey(t, "one")
	other, own := podRule(key.WriteSet()), podRule(key.WriteSet())
	other.Claims, other.Nodes = map[string]string{"sub": "other"}, []string{"other-*"}
	own.Tenants, own.CertificateLife = []string{"shop"}, time.Hour
	rules, _ := newRules(t, other, own, podRule(key.WriteSet()), other)
	got, err := rules.Verify(t.Context(), key.Sign(podClaims(nil)), "deploy-1")
	require.NoError(t, err)
	require.Equal(t, join.Identity{Issuer: cluster, Subject: account, Rule: "join[1]", Tenants: []string{"shop"}, CertificateLife: time.Hour}, got)
	_, err = rules.Verify(t.Context(), key.Sign(podClaims(nil)), "other-1")
	require.ErrorContains(t, err, "join[1].nodes allows")
}

func TestAPodWithALongNameJoinsUnderItsShortenedName(t *testing.T) {
	t.Parallel()
	key := jointest.NewKey(t, "one")
	rule := podRule(key.WriteSet())
	rule.NodeFromClaims = "{kubernetes.io/pod/name}"
	rules, _ := newRules(t, rule)
	long := "deploy-" + strings.Repeat("x", 200)
	token := key.Sign(podClaims(map[string]any{"kubernetes.io": map[string]any{"pod": map[string]any{"name": long + "-1"}}}))
	_, err := rules.Verify(t.Context(), token, identity.ShortenName(long+"-1"))
	require.NoError(t, err)
	_, err = rules.Verify(t.Context(), token, identity.ShortenName(long+"-2"))
	require.ErrorContains(t, err, "node_from_claims allows")
}

func TestAKeysFileIsReadForEachToken(t *testing.T) {
	t.Parallel()
	former, next := jointest.NewKey(t, "one"), jointest.NewKey(t, "two")
	file := former.WriteSet()
	rules, _ := newRules(t, podRule(file))
	require.NoError(t, os.WriteFile(file, next.Set(), 0o600))
	_, err := rules.Verify(t.Context(), next.Sign(podClaims(nil)), "deploy-1")
	require.NoError(t, err)
	_, err = rules.Verify(t.Context(), former.Sign(podClaims(nil)), "deploy-1")
	require.ErrorContains(t, err, "update keys_file")
	require.NoError(t, os.Remove(file))
	_, err = rules.Verify(t.Context(), next.Sign(podClaims(nil)), "deploy-1")
	require.ErrorIs(t, err, join.ErrKeysUnavailable)
	require.NotContains(t, err.Error(), file)
}

func TestInvalidRulesAreNamedByField(t *testing.T) {
	t.Parallel()
	file, secret := jointest.NewKey(t, "one").WriteSet(), t.TempDir()+"/secret.json"
	require.NoError(t, os.WriteFile(secret, []byte(`{"keys": [{"kty": "oct", "k": "c2VjcmV0"}]}`), 0o600))
	for _, c := range []struct {
		field  string
		change func(*join.Rule)
	}{
		{"audience", func(r *join.Rule) { r.Audience = "" }},
		{"claims", func(r *join.Rule) { r.Claims = nil }},
		{"claims[sub]", func(r *join.Rule) { r.Claims["sub"] = "*" }},
		{"claims[sub]", func(r *join.Rule) { r.Claims["sub"] = "" }},
		{"claims[aud]", func(r *join.Rule) { r.Claims = map[string]string{"aud": "forgeyard"} }},
		{"issuer", func(r *join.Rule) { r.Issuer, r.KeysFile = "", "" }},
		{"issuer", func(r *join.Rule) { r.Issuer, r.KeysFile = "http://cluster.example.com", "" }},
		{"keys_file", func(r *join.Rule) { r.KeysFile += ".missing" }},
		{"keys_file", func(r *join.Rule) { r.KeysFile = secret }},
		{"ca", func(r *join.Rule) { r.CA = file }},
		{"ca", func(r *join.Rule) { r.CA, r.KeysFile = file, "" }},
		{"tenants", func(r *join.Rule) { r.Tenants = nil }},
		{"tenants", func(r *join.Rule) { r.Tenants = []string{"*"} }},
		{"nodes", func(r *join.Rule) { r.Nodes = nil }},
		{"nodes", func(r *join.Rule) { r.Nodes = []string{"Deploy_*"} }},
		{"node_from_claims", func(r *join.Rule) { r.NodeFromClaims = "job_id" }},
		{"certificate_life", func(r *join.Rule) { r.CertificateLife = time.Minute }},
		{"certificate_life", func(r *join.Rule) { r.CertificateLife = 25 * time.Hour }},
	} {
		rule := podRule(file)
		c.change(&rule)
		problems := join.Problems([]join.Rule{podRule(file), rule}, 24*time.Hour)
		require.Len(t, problems, 1, c.field)
		require.Equal(t, "join[1]."+c.field, problems[0].Path)
	}
}

func TestTheNamesOfAJoinTokenCannotBeRemoved(t *testing.T) {
	t.Parallel()
	token := join.NewToken([]string{"lab-*", "bench.1"})
	require.False(t, join.IsIdentityToken(token))
	require.NoError(t, join.CheckTokenAllows(token, "lab-7"))
	require.NoError(t, join.CheckTokenAllows(token, "bench.1"))
	require.ErrorContains(t, join.CheckTokenAllows(token, "deploy-1"), "allows the node names lab-*, bench.1, not deploy-1")
	secret, _, _ := strings.Cut(token, ".")
	require.NotEqual(t, join.HashToken(token), join.HashToken(secret))
	require.NotEqual(t, join.HashToken(token), access.Hash(token), "an older release looks for this hash")
	plain := join.NewToken(nil)
	require.Equal(t, access.Hash(plain), join.HashToken(plain))
}

func FuzzVerify(f *testing.F) {
	key := jointest.NewKey(f, "one")
	rules := join.NewRules(clocktest.New(start), zap.NewNop())
	rules.Replace([]join.Rule{podRule(key.WriteSet())})
	f.Add(jointest.NewKey(f, "one").Sign(podClaims(nil)))
	f.Fuzz(func(t *testing.T, token string) {
		_, err := rules.Verify(t.Context(), token, "deploy-1")
		require.ErrorAs(t, err, new(*join.RefusedError))
	})
}
