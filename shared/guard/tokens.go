package guard

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/forgeyard/concurrency/shared/scope"
)

// HeaderFurther has the tokens of the other leases that a write counts for, separated by spaces. Each reads
// "scope;token;lease;slots;signature", and the last two fields can be empty.
const HeaderFurther = "Fencing-Further"

// MaxFurtherBytes limits the value of HeaderFurther, because servers and proxies reject long headers.
const MaxFurtherBytes = 4096

// Token is the fencing token of one lease.
type Token struct {
	Keys []Key // one for each slot
	Mark Mark
}

// ReadTokens returns the tokens of all leases that a write counts for. It fails like Believe for the first one,
// whose headers a handler may rely on. It leaves out a further token that a check rejects.
func ReadTokens(h http.Header, checks ...Check) ([]Token, error) {
	offers, err := parseOffers(h)
	if err != nil {
		return nil, err
	}
	first, further := offers[0], offers[1:]
	err = first.checkTrusted(h, checks)
	if err != nil && len(further) > 0 {
		return nil, fmt.Errorf("%w; if this service is not for %s, set `scopes` of its provider", err, first.scope())
	}
	if err != nil {
		return nil, err
	}
	trusted := []Token{first.Token}
	for _, o := range further {
		if o.checkTrusted(h, checks) == nil {
			trusted = append(trusted, o.Token)
		}
	}
	return trusted, nil
}

// ReadScopeTokens is ReadTokens for a write that needs the scope s, and ignores all other scopes. A job can have
// several leases of a scope with a capacity. It fails with ErrNoToken if the write has no token of s, and with
// ErrUntrusted if the checks accept none.
func ReadScopeTokens(h http.Header, s scope.Scope, checks ...Check) ([]Token, error) {
	offers, err := parseOffers(h)
	if err != nil {
		return nil, err
	}
	var trusted []Token
	for _, o := range offers {
		if o.scope() != s {
			continue
		}
		err = o.checkTrusted(h, checks)
		if err == nil {
			trusted = append(trusted, o.Token)
		}
	}
	if len(trusted) > 0 {
		return trusted, nil
	}
	if err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("%w of %s: this one is of %s", ErrNoToken, s, offers[0].scope())
}

// offer is a token that no check has seen yet.
type offer struct {
	Token
	// fields are those of a further token, in the order of furtherFieldNames. The first token has none.
	fields []string
}

func (o offer) scope() scope.Scope { return o.Keys[0].Scope }

func (o offer) checkTrusted(h http.Header, checks []Check) error {
	if o.fields != nil && len(checks) > 0 {
		h = replaceToken(h.Clone(), o.fields)
	}
	for _, check := range checks {
		if err := check(h, o.Keys, o.Mark); err != nil {
			return fmt.Errorf("%w: %w", ErrUntrusted, err)
		}
	}
	return nil
}

// parseOffers returns at least one token, or fails like FromHeader.
func parseOffers(h http.Header) ([]offer, error) {
	first, err := parseFirstOffer(h)
	if err != nil {
		return nil, err
	}
	offers := []offer{first}
	if len(h.Values(HeaderFurther)) == 0 {
		return offers, nil
	}
	text, err := readSingleValue(h, HeaderFurther)
	if err != nil {
		return nil, err
	}
	if len(text) > MaxFurtherBytes {
		return nil, &HeaderError{Name: HeaderFurther, Problem: fmt.Sprintf("has %d bytes, must have at most %d", len(text), MaxFurtherBytes)}
	}
	for entry := range strings.FieldsSeq(text) {
		further, err := parseFurtherOffer(entry)
		if err != nil {
			return nil, err
		}
		offers = append(offers, further)
	}
	return offers, nil
}

func parseFirstOffer(h http.Header) (offer, error) {
	keys, m, err := FromHeader(h)
	return offer{Keys: keys, Mark: m}, err
}

func parseFurtherOffer(entry string) (offer, error) {
	fields := strings.Split(entry, ";")
	if len(fields) != len(furtherFieldNames()) {
		return offer{}, &HeaderError{Name: HeaderFurther, Problem: fmt.Sprintf("%.60q: must read scope;token;lease;slots;signature", entry)}
	}
	o, err := parseFirstOffer(replaceToken(http.Header{}, fields))
	if err != nil {
		return offer{}, &HeaderError{Name: HeaderFurther, Problem: fmt.Sprintf("%.60q: %v", entry, err)}
	}
	o.fields = fields
	return o, nil
}

// furtherFieldNames returns the header that each field of a further token stands for.
func furtherFieldNames() []string {
	return []string{HeaderScope, HeaderToken, HeaderLease, HeaderSlot, HeaderSignature}
}

// replaceToken makes a further token the only one in h, so that a Check need not know HeaderFurther. It returns h.
func replaceToken(h http.Header, fields []string) http.Header {
	h.Del(HeaderFurther)
	for i, name := range furtherFieldNames() {
		h.Del(name)
		if fields[i] != "" {
			h.Set(name, fields[i])
		}
	}
	return h
}
