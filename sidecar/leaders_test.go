package sidecar

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/sidecar/internal/leader"
)

func TestEachMistakeInALeaderIsNamed(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*ProviderConfig){
		``:                                      func(*ProviderConfig) {},
		`leader: needs profile: kubernetes`:     func(c *ProviderConfig) { c.Profile = "" },
		`leader.lease: "shop": must read`:       func(c *ProviderConfig) { c.Leader.Lease = "shop" },
		`leader.scope: "acme/custom:b": must`:   func(c *ProviderConfig) { c.Scopes = []string{"acme/device:*"} },
		`leader.scope: "acme/custom:a": is giv`: func(c *ProviderConfig) { c.Leader.Scope = "acme/custom:a" },
		`leader.listen: "0.0.0.0:1": must`:      func(c *ProviderConfig) { c.Leader.Listen = "0.0.0.0:1" },
		`leader.listen: "127.0.0.1:0": must`:    func(c *ProviderConfig) { c.Leader.Listen = "127.0.0.1:0" },
		`leader.proxy_listen: "127.0.0.1:2": i`: func(c *ProviderConfig) { c.Leader.ProxyListen = c.Leader.Listen },
		`leader.dir: must name`:                 func(c *ProviderConfig) { c.Leader.Dir = "" },
		`leader.dir: "/a/": is given twice`:     func(c *ProviderConfig) { c.Leader.Dir = "/a/" },
		`leader.dir: "/b": has token_file`:      func(c *ProviderConfig) { c.Leader.TokenFile = "/b/token" },
		`leader.dir: "/b": has ca_file`:         func(c *ProviderConfig) { c.CAFile = "/b/ca.crt" },
		`leader.token_file: "token": must`:      func(c *ProviderConfig) { c.Leader.TokenFile = "token" },
		`leader.standby[0]: methods []`:         func(c *ProviderConfig) { c.Leader.Standby = []leader.StandbyRoute{{Path: "/api/**"}} },
		`leader.standby[0]: path "api"`: func(c *ProviderConfig) {
			c.Leader.Standby = []leader.StandbyRoute{{Methods: []string{"PUT"}, Path: "api"}}
		},
	} {
		c := Config{Providers: []ProviderConfig{
			{Profile: "kubernetes", Leader: &leader.Settings{Lease: "system/a", Scope: "acme/custom:a", Listen: "127.0.0.1:1", Dir: "/a"}},
			{Profile: "kubernetes", Leader: &leader.Settings{Lease: "system/b", Scope: "acme/custom:b", Listen: "127.0.0.1:2", Dir: "/b"}},
		}}
		change(&c.Providers[1])
		var p conffile.Problems
		c.validateLeaders(&p)
		if want == "" {
			require.NoError(t, p.Err())
		} else {
			require.ErrorContains(t, p.Err(), "providers[1]."+want)
		}
	}
}
