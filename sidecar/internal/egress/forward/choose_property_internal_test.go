package forward

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// drawnProvider is what the rule of choice looks at.
type drawnProvider struct {
	host                   string
	isOfOthers, isReadOnly bool
}

const drawnAddress = "192.0.2.10"

// listDrawnHosts returns the ways to name a host, the narrowest first.
func listDrawnHosts() []string {
	return []string{"db.eu.prod.example", "web.prod.example", "deb.example", drawnAddress, "*.eu.prod.example", "*.prod.example", "*.example", "*"}
}

// The outcomes for a connection, the strictest first.
const (
	isRefused = iota
	isFenced
	isUnfenced
	isUnlisted
)

func classifyReading(r reading) int {
	switch {
	case r.isUnlisted:
		return isUnlisted
	case r.refused != nil:
		return isRefused
	case r.dest.provider.ReadOnly:
		return isUnfenced
	}
	return isFenced
}

// expectForName is the rule, written without the table: the narrowest host decides. Of its providers the job
// gets one that it may use, and a fenced one before one that is read_only.
func expectForName(providers []drawnProvider, name string) int {
	for _, host := range listDrawnHosts() {
		domain, isPattern := strings.CutPrefix(host, "*")
		fits := host == name || host == drawnAddress || isPattern && strings.HasSuffix(name, domain)
		switch {
		case !fits:
		case slices.Contains(providers, drawnProvider{host: host}):
			return isFenced
		case slices.Contains(providers, drawnProvider{host: host, isReadOnly: true}):
			return isUnfenced
		case host != "*" && slices.ContainsFunc(providers, func(p drawnProvider) bool { return p.host == host }):
			return isRefused
		}
	}
	return isUnlisted
}

// expectForNames is the rule for a connection whose greeting names no host.
func expectForNames(providers []drawnProvider, names []string) int {
	var outcomes []int
	for _, name := range names {
		outcomes = append(outcomes, expectForName(providers, name))
	}
	strictest := slices.Min(outcomes)
	if strictest == isUnfenced && slices.Contains(outcomes, isUnlisted) {
		return isFenced
	}
	return strictest
}

func drawProviders(t *testing.T, random *rand.Rand) (drawn []drawnProvider, providers []Provider) {
	hosts := listDrawnHosts()
	for i := range random.IntN(7) {
		d := drawnProvider{host: hosts[random.IntN(len(hosts))], isOfOthers: random.IntN(3) == 0, isReadOnly: random.IntN(3) == 0}
		p := Provider{Name: fmt.Sprint("p", i), URL: "connect://" + d.host + ":443", ReadOnly: d.isReadOnly}
		if d.isOfOthers {
			p.Scopes = onlyProd(t)
		}
		drawn, providers = append(drawn, d), append(providers, p)
	}
	return drawn, providers
}

func TestChoose_FollowsTheRuleForRandomProviders(t *testing.T) {
	t.Parallel()
	seen := map[int]bool{}
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		drawn, providers := drawProviders(t, random)
		names := []string{"db.eu.prod.example", "web.prod.example", "deb.example", "other.eu.prod.example", "other.test"}
		random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		lookedUp, stranger := names[:1+random.IntN(3)], names[4]
		choose := func(greeted string) int {
			random.Shuffle(len(providers), func(i, j int) { providers[i], providers[j] = providers[j], providers[i] })
			target := newTarget(t, providers, drawnAddress+":443", lookedUp...)
			return classifyReading(target.chooseByGreeting(greeted, func(string) bool { return true }))
		}
		what := fmt.Sprintf("seed %d: %+v, looked up %v", seed, drawn, lookedUp)

		silent := choose("")
		require.Equal(t, expectForNames(drawn, lookedUp), silent, what)
		seen[silent] = true
		for _, name := range lookedUp {
			require.Equal(t, expectForName(drawn, name), choose(name), "%s, greeted %s", what, name)
		}
		contradicted := choose(stranger)
		require.LessOrEqual(t, contradicted, silent, "%s: the greeting %s has gained something", what, stranger)
		if contradicted != isUnlisted {
			require.LessOrEqual(t, contradicted, expectForName(drawn, stranger), "%s: the lookup has gained something for %s", what, stranger)
		}
	}
	require.Len(t, seen, 4, "each outcome has occurred")
}

func TestSelectTarget_TreatsAllSpellingsAlike(t *testing.T) {
	t.Parallel()
	for seed := range uint64(500) {
		drawn, providers := drawProviders(t, rand.New(rand.NewPCG(seed, 1)))
		drawn = slices.DeleteFunc(drawn, func(p drawnProvider) bool { return p.host == drawnAddress }) // CONNECT has only the name
		want := expectForName(drawn, "web.prod.example")
		if want == isUnlisted {
			want = isRefused
		}
		for _, host := range []string{"web.prod.example", "WEB.Prod.example", "web.prod.example."} {
			w := newStagingCaller(t, newProviderTable(providers))
			refused := w.selectTarget(host + ":443")
			require.Equal(t, want, classifyReading(reading{dest: w, refused: refused}), "seed %d: %+v, %s", seed, drawn, host)
		}
	}
}
