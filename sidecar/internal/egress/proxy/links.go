package proxy

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// mostLinked is the longest JSON answer in which addresses are looked for, in bytes.
const mostLinked = 16 << 20

// links turns the addresses in a provider's answer into the caller's own ways to
// the same places. A client that followed them as they are would go around the
// gate: an upload session of a registry, the next page of a list.
type links struct {
	p      *Proxy
	call   call
	host   string // by which the caller reaches us
	read   bool   // the answer is a read's
	status int
}

// follow makes an answer lead back here.
func (p *Proxy) follow(resp *http.Response, r *http.Request, c call) {
	l := links{p: p, call: c, host: r.Host, read: c.op.Kind == route.Read, status: resp.StatusCode}
	incoming(resp.Header)
	if _, posing := posed(r); posing {
		return // whatever it calls next comes the same way
	}
	for _, name := range []string{"Location", "Content-Location"} {
		for i, v := range resp.Header[name] {
			resp.Header[name][i] = l.header(v)
		}
	}
	for i, v := range resp.Header["Link"] {
		resp.Header["Link"][i] = l.list(v)
	}
	if len(c.op.Links) > 0 && r.Method != http.MethodHead {
		l.body(resp)
	}
}

// header is an address that stands alone.
func (l links) header(address string) string {
	if here, ok := l.here(address); ok {
		return here
	}
	if l.leadsAway(address) {
		u, _ := url.Parse(address) // it was
		l.p.cfg.Log.Warn("an answer contains an address outside the proxy; configure its host as an alias or as a provider",
			zap.String("node", l.p.cfg.Node), zap.String("provider", l.call.upstream.provider.Name), zap.String("operation", l.call.op.Name),
			zap.String("host", u.Host), zap.Int("status", l.status))
	}
	return address
}

// leadsAway reports whether an address sends the client of a mutation to another host.
func (l links) leadsAway(address string) bool {
	u, err := url.Parse(address)
	next := l.status == http.StatusAccepted || l.status == http.StatusTemporaryRedirect || l.status == http.StatusPermanentRedirect
	return err == nil && u.Host != "" && next && !l.read
}

// list is the value of a Link header (RFC 8288): each address stands in <>.
func (l links) list(value string) string {
	var out strings.Builder
	for {
		before, rest, open := strings.Cut(value, "<")
		address, after, closed := strings.Cut(rest, ">")
		if !open || !closed {
			out.WriteString(value)
			return out.String()
		}
		if here, ok := l.here(address); ok {
			address = here
		}
		out.WriteString(before + "<" + address + ">")
		value = after
	}
}

// body does the same for the members of a JSON answer that the route names. An
// answer that cannot be read passes as it is.
func (l links) body(resp *http.Response) {
	text, err := io.ReadAll(io.LimitReader(resp.Body, mostLinked+1))
	rest := io.Reader(resp.Body)
	if err != nil {
		rest = failing{err}
	}
	changed := text
	if err == nil && len(text) <= mostLinked {
		changed, err = route.Members(text, l.call.op.Links, l.here)
	} else if err == nil {
		err = errTooLarge
	}
	if err != nil {
		l.p.cfg.Log.Warn("the addresses in an answer were not checked", zap.String("node", l.p.cfg.Node),
			zap.String("provider", l.call.upstream.provider.Name), zap.String("operation", l.call.op.Name), zap.Error(err))
	}
	if !bytes.Equal(changed, text) {
		for _, name := range []string{"Content-Md5", "Digest", "Content-Digest", "Repr-Digest"} {
			resp.Header.Del(name)
		}
		if resp.ContentLength >= 0 {
			resp.ContentLength += int64(len(changed) - len(text))
			resp.Header.Set("Content-Length", strconv.FormatInt(resp.ContentLength, 10))
		}
	}
	resp.Body = &joined{Reader: io.MultiReader(bytes.NewReader(changed), rest), Closer: resp.Body}
}

// joined is a body of which a part was read already.
type joined struct {
	io.Reader
	io.Closer
}

type failing struct{ err error }

// Read implements io.Reader.
func (f failing) Read([]byte) (int, error) { return 0, f.err }

// here is the caller's way to an address; false: it is left as it is. What
// stands behind the provider's own address stays byte for byte: it may be signed.
func (l links) here(address string) (string, bool) {
	host, path, ok := cutAddress(address)
	if !ok {
		return "", false // relative: it leads back by itself
	}
	if rest, ok := l.call.upstream.provider.below(host, path); ok {
		if host == "" {
			return l.call.base + rest, true
		}
		return "http://" + l.host + l.call.base + rest, true
	}
	if host == "" || (l.read && l.status >= 300 && l.status < 400) {
		return "", false // a client that is redirected here would show its credentials to a store that refuses them
	}
	scope := l.p.cfg.Gate.Term(l.call.key).Scope
	for _, other := range l.p.cfg.Providers {
		if rest, ok := other.below(host, path); ok && other.Scopes.Admit(scope) {
			return "http://" + l.p.Address() + basePath(l.call.key, other.Name) + rest, true
		}
	}
	return "", false
}

// Names are URL and Aliases.
func (p Provider) Names() []*url.URL { return append([]*url.URL{p.URL}, p.Aliases...) }

// below is what a path has behind that of the provider, which may have several
// names. A path without a host is on the provider's own.
func (p Provider) below(host, path string) (rest string, ok bool) {
	for _, base := range p.Names() {
		if host != "" && host != plainHost(base) {
			continue
		}
		rest, ok := strings.CutPrefix(path, strings.TrimSuffix(base.EscapedPath(), "/"))
		if ok && (rest == "" || strings.ContainsAny(rest[:1], "/?#")) {
			return rest, true
		}
	}
	return "", false
}

// cutAddress parts an address into its host and what follows, as it is written.
// The host is empty where the address is a path; false: it is neither.
func cutAddress(address string) (host, path string, ok bool) {
	scheme, rest, absolute := strings.Cut(address, "//")
	switch strings.ToLower(scheme) {
	case "http:", "https:", "":
	default:
		absolute = false
	}
	if !absolute {
		return "", address, strings.HasPrefix(address, "/")
	}
	end := len(rest)
	if i := strings.IndexAny(rest, "/?#"); i >= 0 {
		end = i
	}
	u, err := url.Parse("//" + rest[:end])
	if err != nil || u.User != nil || u.Host == "" {
		return "", "", false
	}
	return plainHost(u), rest[end:], true
}

// plainHost makes the spellings of one host equal. Many a server behind a TLS
// terminator calls itself http: the ports of both schemes are one here.
func plainHost(u *url.URL) string {
	host := strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
	if port := u.Port(); port != "" && port != "80" && port != "443" {
		host += ":" + port
	}
	return host
}
