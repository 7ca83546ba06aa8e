package idempotency

import (
	"fmt"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// KeysUnseen is the reason for a key of a tenant that was taken over, until an operator has opened its keys.
const KeysUnseen lease.Reason = "keys-unseen"

// checkOwnedByThisSite refuses a key of another site. Keys belong to the site that owns the pattern of their
// whole tenant (DESIGN 5.10).
func checkOwnedByThisSite(f lease.Facts, n Name) *Answer {
	if f.Domains == nil {
		return nil
	}
	d := f.Domains.Of(string(domain.OfTenant(n.Tenant)))
	if d.Site == f.Domains.Site {
		return nil
	}
	return &Answer{Code: Rejected, Reason: lease.OtherSite, Site: d.Site, Detail: f.Domains.Elsewhere("every idempotency key of "+n.Tenant, *d)}
}

// checkDomainAllowsBegin returns the refusal of a new execution by the domain of its tenant, or nil.
func checkDomainAllowsBegin(f lease.Facts, n Name, finishing bool) *Answer {
	tenant := string(domain.OfTenant(n.Tenant))
	a := f.BarredForLong(tenant)
	if finishing {
		a = f.CheckSiteMayGrant(tenant, true)
	}
	if a != nil {
		return &Answer{Code: Rejected, Reason: a.Reason, Detail: a.Detail}
	}
	if d := f.Domains.Of(tenant); d != nil && d.UnseenKeys {
		return &Answer{
			Code:   Rejected,
			Reason: KeysUnseen,
			Detail: fmt.Sprintf("%s was taken over, and the other site may have executed this request; "+
				"after a check, an administrator allows requests again: forgeyard domains open '%s' --keys --seen \"<what you saw>\"", d.Pattern, d.Pattern),
		}
	}
	return nil
}
