package proxy

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// fencingTokens tell a guard for which leases a write counts.
type fencingTokens struct {
	// first is a lease with a fence if the write has any, because a guard needs a token in HeaderToken.
	first     ownership.Term
	signature string // of first, for a provider that requires one
	further   string // the value of guard.HeaderFurther
}

// hasFence is false if several holders write at once, and no token orders them.
func hasFence(t ownership.Term) bool { return t.Grant.Fence != ownership.FenceNone }

// collectTokens returns the tokens of a write. It can wait for the authority to sign them.
func (p *Proxy) collectTokens(c call, permit *egress.Permit) (fencingTokens, *gate.Refusal) {
	fenced := make([]ownership.Term, 0, 1) // the usual single lease stays on the stack
	for _, lease := range permit.Leases() {
		fenced = appendIfFenced(fenced, lease.Term())
	}
	if len(fenced) == 0 {
		return fencingTokens{first: permit.Term()}, nil
	}
	signature, refused := p.signedToken(c, fenced[0])
	if refused != nil {
		return fencingTokens{}, refused
	}
	further, refused := p.formatFurtherTokens(c, fenced[1:])
	return fencingTokens{first: fenced[0], signature: signature, further: further}, refused
}

// appendIfFenced adds a lease only once, although nested runs can share it.
func appendIfFenced(terms []ownership.Term, t ownership.Term) []ownership.Term {
	isListed := slices.ContainsFunc(terms, func(other ownership.Term) bool { return other.Lease == t.Lease })
	isForgotten := t.Lease == "" // the write has just outlasted its release
	if isListed || isForgotten || !hasFence(t) {
		return terms
	}
	return append(terms, t)
}

// formatFurtherTokens returns "" if the tokens do not fit, because a server without a guard could reject the write
// for the size of its headers.
func (p *Proxy) formatFurtherTokens(c call, terms []ownership.Term) (string, *gate.Refusal) {
	var text strings.Builder
	for i, t := range terms {
		signature, refused := p.signedToken(c, t)
		if refused != nil {
			return "", refused
		}
		if i > 0 {
			text.WriteByte(' ')
		}
		text.WriteString(formatFurtherToken(t, signature))
		if text.Len() > guard.MaxFurtherBytes {
			p.logOmittedTokens(c.upstream, t)
			return "", nil
		}
	}
	return text.String(), nil
}

func formatFurtherToken(t ownership.Term, signature string) string {
	return strings.Join([]string{t.Scope.String(), t.Epoch.String(), t.Lease, string(t.Grant.Slots), signature}, ";")
}

func (f fencingTokens) setHeaders(h http.Header) {
	h.Set(HeaderScope, f.first.Scope.String())
	h.Set(HeaderLease, f.first.Lease)
	if hasFence(f.first) {
		h.Set(HeaderToken, f.first.Epoch.String())
	}
	if f.first.Grant.Fence == ownership.FenceSlot {
		h.Set(HeaderSlot, string(f.first.Grant.Slots))
	}
	if f.signature != "" {
		h.Set(HeaderSignature, f.signature)
	}
	if f.further != "" {
		h.Set(guard.HeaderFurther, f.further)
	}
}

func (p *Proxy) logOmittedTokens(u *upstream, t ownership.Term) {
	if !u.hasOmittedTokens.Swap(true) {
		p.cfg.Log.Warn(formatTokenWarning(u), zap.Stringer("scope", t.Scope), zap.String("node", p.cfg.Node))
	}
}

func formatTokenWarning(u *upstream) string {
	return fmt.Sprintf("the job has too many leases that may use provider %q. Above %d bytes of fencing tokens, a guard there "+
		"gets only the first one, and can pass a stale write. Set `scopes` of the provider", u.provider.Name, guard.MaxFurtherBytes)
}

// TokenWarning returns a warning for a job whose tokens may not fit into a write since it was granted the holds of
// one request, or "". A job shows the warnings of a grant, but not the headers of a response.
func (p *Proxy) TokenWarning(granted []ownership.Key) string {
	if !p.cfg.Gate.SharesJob(granted[0]) {
		return ""
	}
	callers := []ownership.Key{granted[0]}
	// The writes of the outermost run also count for the other runs inside it.
	others, _ := p.cfg.Gate.ListJobHolds(granted[0], func(t ownership.Term) bool { return !slices.Contains(granted, t.Key) })
	if len(others) > 0 {
		callers = append(callers, others[0].Key)
	}
	for _, key := range callers {
		if !p.mayOmitTokens(key, hasFence, true) {
			continue // even all tokens fit with their signatures, so no provider needs a look
		}
		table := p.findTable(key)
		for _, provider := range table.providers {
			u := table.byName[provider.Name]
			if p.mayOmitTokens(key, u.mayBeUsedBy, u.provider.FencingSignature) {
				return formatTokenWarning(u)
			}
		}
	}
	return ""
}

// mayOmitTokens counts the first token too, because a write can name any hold of its job.
func (p *Proxy) mayOmitTokens(key ownership.Key, mayUse func(ownership.Term) bool, isSigned bool) bool {
	holds, _ := p.cfg.Gate.ListJobHolds(key, mayUse) // a write reports a lost lease
	sizes := map[string]int{}
	for _, t := range holds {
		if hasFence(t) {
			sizes[t.Lease] = p.estimateTokenSize(t, isSigned)
		}
	}
	total := 0
	for _, size := range sizes {
		total += size
	}
	return len(sizes) > 1 && total > guard.MaxFurtherBytes
}

// signatureOverhead bounds the bytes of a signed token beside the fields of its lease and the name of its node. It
// leaves 64 bytes for the name of the authority.
const signatureOverhead = 400

// estimateTokenSize returns an upper bound, so that a grant need not wait for signatures.
func (p *Proxy) estimateTokenSize(t ownership.Term, isSigned bool) int {
	plain := len(formatFurtherToken(t, "")) + len(" ")
	if !isSigned {
		return plain
	}
	return plain + base64.RawURLEncoding.EncodedLen(plain+len(p.cfg.Node)) + signatureOverhead
}
