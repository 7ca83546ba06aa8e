package rpc

import (
	"github.com/forgeyard/concurrency/shared/lease"
)

// SiteMismatch says why a node that works only with the site wanted must not use an authority of the
// site own. It is empty if the node may.
func SiteMismatch(wanted, own string) string {
	if wanted == "" || wanted == own {
		return ""
	}
	return lease.WrongSiteDetail(wanted, own)
}
