package proxy

import (
	"bytes"
	"cmp"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"go.uber.org/zap"
	"golang.org/x/text/transform"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// maxRewrittenBody is the longest JSON response in which addresses are rewritten, in bytes.
const maxRewrittenBody = 16 << 20

// linkRewriter rewrites the addresses in a response so that they lead to the proxy. Otherwise a
// client that follows them would bypass the gate: an upload session of a registry, the next page of
// a list.
type linkRewriter struct {
	p      *Proxy
	call   call
	host   string // by which the caller reaches us
	read   bool   // the request was a read
	status int
}

// rewriteLinks also filters the headers of the response.
func (p *Proxy) rewriteLinks(resp *http.Response, r *http.Request, c call) {
	l := linkRewriter{p: p, call: c, host: r.Host, read: c.op.Kind == route.Read, status: resp.StatusCode}
	filterResponseHeaders(resp.Header)
	if _, intercepted := interceptedConn(r); intercepted || r.TLS != nil {
		// No address needs rewriting: the client's next requests are intercepted too, or the fixed address
		// that it uses serves only this provider.
		return
	}
	for _, name := range []string{"Location", "Content-Location"} {
		for i, v := range resp.Header[name] {
			resp.Header[name][i] = l.rewriteLocation(v)
		}
	}
	for i, v := range resp.Header["Link"] {
		resp.Header["Link"][i] = rewriteBracketedURLs(v, l.toProxyURL)
	}
	for i, v := range resp.Header["Set-Cookie"] {
		resp.Header["Set-Cookie"][i] = c.rewriteCookie(v)
	}
	if len(c.op.Links) > 0 && r.Method != http.MethodHead {
		l.rewriteJSONBody(resp)
	}
}

// rewriteLocation logs a warning for an address that bypasses the proxy.
func (l linkRewriter) rewriteLocation(address string) string {
	if here, ok := l.toProxyURL(address); ok {
		return here
	}
	if l.bypassesProxy(address) {
		u, _ := url.Parse(address) // bypassesProxy has parsed it
		l.p.cfg.Log.Warn("a response contains an address outside the proxy; configure its host as an alias or as a provider",
			zap.String("node", l.p.cfg.Node), zap.String("provider", l.call.upstream.provider.Name),
			zap.String("operation", l.call.op.Name), zap.String("host", u.Host), zap.Int("status", l.status))
	}
	return address
}

// bypassesProxy reports whether an address sends the client of a mutation to another host.
func (l linkRewriter) bypassesProxy(address string) bool {
	u, err := url.Parse(address)
	namesHost := err == nil && u.Host != ""
	clientFollows := l.status == http.StatusAccepted || l.status == http.StatusTemporaryRedirect || l.status == http.StatusPermanentRedirect
	return namesHost && clientFollows && !l.read
}

// rewriteBracketedURLs rewrites each address between < and >, as in Link (RFC 8288).
func rewriteBracketedURLs(value string, translate func(string) (string, bool)) string {
	var out strings.Builder
	for {
		before, rest, open := strings.Cut(value, "<")
		address, after, closed := strings.Cut(rest, ">")
		if !open || !closed {
			out.WriteString(value)
			return out.String()
		}
		if translated, ok := translate(address); ok {
			address = translated
		}
		out.WriteString(before + "<" + address + ">")
		value = after
	}
}

// rewriteJSONBody rewrites the members that the route names. An unreadable response is forwarded
// unchanged.
func (l linkRewriter) rewriteJSONBody(resp *http.Response) {
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxRewrittenBody+1))
	rest := io.Reader(resp.Body)
	if err != nil {
		rest = errorReader{err}
	}
	changed := text
	if err == nil && len(text) <= maxRewrittenBody {
		changed, err = route.ReplaceJSONMembers(text, l.call.op.Links, l.toProxyURL)
	} else if err == nil {
		err = errTooLarge
	}
	if err != nil {
		l.p.cfg.Log.Warn("the addresses in a response were not checked", zap.String("node", l.p.cfg.Node),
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
	resp.Body = &readCloser{Reader: io.MultiReader(bytes.NewReader(changed), rest), Closer: resp.Body}
}

// readCloser is a body of which a part was read already.
type readCloser struct {
	io.Reader
	io.Closer
}

type errorReader struct{ err error }

func (f errorReader) Read([]byte) (int, error) { return 0, f.err }

// toProxyURL returns false for an address that stays as it is. What follows the provider's own
// address stays byte for byte, because it may be signed.
func (l linkRewriter) toProxyURL(address string) (string, bool) {
	host, path, ok := splitHostAndPath(address)
	if !ok {
		return "", false // a relative address leads to the proxy already
	}
	if rest, ok := l.call.upstream.provider.trimBasePath(host, path); ok {
		if host == "" {
			return l.call.base + rest, true
		}
		return "http://" + l.host + l.call.base + rest, true
	}
	// A client that followed the redirect of a read through the proxy would send its credentials along, and
	// the object store behind it would reject them.
	isRedirectedRead := l.read && l.status >= 300 && l.status < 400
	if host == "" || isRedirectedRead {
		return "", false
	}
	scope := cmp.Or(l.call.fixedScope, l.p.cfg.Gate.Term(l.call.key).Scope)
	for _, other := range l.call.table.providers {
		if rest, ok := other.trimBasePath(host, path); ok && other.Scopes.Admit(scope) {
			if !l.call.fixedScope.IsZero() {
				return "http://" + l.host + "/" + other.Name + rest, true
			}
			return "http://" + l.p.Address() + basePath(l.call.key, other.Name) + rest, true
		}
	}
	return "", false
}

// Names are URL and Aliases.
func (p Provider) Names() []*url.URL { return append([]*url.URL{p.URL}, p.Aliases...) }

// trimBasePath removes the path of the provider's URL, or of the alias for host. An empty host
// matches all of them.
func (p Provider) trimBasePath(host, path string) (rest string, ok bool) {
	for _, base := range p.Names() {
		if host != "" && host != canonicalHost(base) {
			continue
		}
		if rest, ok := cutPathPrefix(path, base.EscapedPath()); ok {
			return rest, true
		}
	}
	return "", false
}

// cutPathPrefix removes whole segments only.
func cutPathPrefix(path, prefix string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(path, strings.TrimSuffix(prefix, "/"))
	endsAtSegment := rest == "" || strings.ContainsAny(rest[:1], "/?#")
	return rest, ok && endsAtSegment
}

// splitHostAndPath does not unescape. The host is empty if the address is a path. It returns false
// if the address is neither a path nor an HTTP URL.
func splitHostAndPath(address string) (host, path string, ok bool) {
	scheme, rest, hasHost := strings.Cut(address, "//")
	scheme = strings.ToLower(scheme)
	isHTTP := scheme == "http:" || scheme == "https:" || scheme == ""
	if !hasHost || !isHTTP {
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
	return canonicalHost(u), rest[end:], true
}

// canonicalHost drops the ports 80 and 443 alike, because many servers behind a TLS terminator call
// themselves http.
func canonicalHost(u *url.URL) string {
	host := strings.TrimSuffix(strings.ToLower(u.Hostname()), ".")
	if port := u.Port(); port != "" && port != "80" && port != "443" {
		host += ":" + port
	}
	return host
}

// rewriteCookie changes Domain and Path of a Set-Cookie header, so that the client sends the cookie
// back through the proxy (RFC 6265 sections 5.1.3 and 5.1.4).
func (c call) rewriteCookie(header string) string {
	parts := strings.Split(header, ";")
	attributes := slices.DeleteFunc(parts[1:], func(attribute string) bool {
		domain, ok := cutCookieAttribute(attribute, "Domain")
		return ok && c.upstream.provider.isInDomain(domain)
	})
	hadDomain := len(attributes) < len(parts)-1
	for i, attribute := range attributes {
		path, ok := cutCookieAttribute(attribute, "Path")
		if !ok || !strings.HasPrefix(path, "/") {
			continue
		}
		// A cookie for the whole host works as it is, and the prefix __Host- allows no other path.
		isForWholeHost := path == "/" && !hadDomain
		if !isForWholeHost {
			attributes[i] = strings.Replace(attribute, path, c.toProxyCookiePath(path), 1)
		}
	}
	return strings.Join(parts[:1+len(attributes)], ";")
}

// dropProxyCookiePaths removes each $Path with the hold key from a Cookie header. Clients of RFC 2965,
// such as Java's HttpCookie, send the path of a cookie back.
func dropProxyCookiePaths(header, secret string) string {
	kept := slices.DeleteFunc(strings.Split(header, ";"), func(attribute string) bool {
		path, ok := cutCookieAttribute(attribute, "$Path")
		return ok && strings.Contains(path, secret)
	})
	return strings.Join(kept, ";")
}

func cutCookieAttribute(attribute, name string) (value string, ok bool) {
	key, value, _ := strings.Cut(attribute, "=")
	return strings.TrimSpace(value), strings.EqualFold(strings.TrimSpace(key), name)
}

func (c call) toProxyCookiePath(path string) string {
	if _, coversAll := cutPathPrefix(c.upstream.provider.URL.EscapedPath(), path); coversAll {
		return cmp.Or(c.base, "/")
	}
	if rest, ok := c.upstream.provider.trimBasePath("", path); ok {
		return cmp.Or(c.base+rest, "/")
	}
	return path
}

func (p Provider) isInDomain(domain string) bool {
	suffix := "." + strings.ToLower(strings.TrimPrefix(domain, "."))
	return slices.ContainsFunc(p.Names(), func(u *url.URL) bool {
		return strings.HasSuffix("."+strings.ToLower(u.Hostname()), suffix)
	})
}

// rewriteWebDAVHeaders replaces the proxy's address with the provider's in Destination and If (RFC
// 4918 sections 10.3 and 10.4). Call it before checkNoHoldKey, which rejects a key that is left.
func (c call) rewriteWebDAVHeaders(r *http.Request) {
	destinations := r.Header["Destination"]
	conditions := r.Header["If"]
	if destinations == nil && conditions == nil {
		return
	}
	if _, intercepted := interceptedConn(r); intercepted || c.upstream.isSignedRequest(r.Header, r.URL.RawQuery) {
		return // the client has used the provider's address
	}
	translate := func(address string) (string, bool) { return c.toProviderURL(r.Host, address) }
	usesDestination := r.Method == "COPY" || r.Method == "MOVE"
	for i, address := range destinations {
		if translated, ok := translate(address); ok && usesDestination {
			destinations[i] = translated
		}
	}
	for i, condition := range conditions {
		conditions[i] = rewriteBracketedURLs(condition, translate)
	}
}

// toProviderURL is the inverse of toProxyURL, for the provider of the call only.
func (c call) toProviderURL(proxyHost, address string) (string, bool) {
	host, path, ok := splitHostAndPath(address)
	rest, below := cutPathPrefix(path, c.base)
	if !ok || !below {
		return "", false
	}
	target := c.upstream.provider.URL
	base := strings.TrimSuffix(target.EscapedPath(), "/")
	if host != "" {
		namesProxy := host == canonicalHost(&url.URL{Host: proxyHost})
		return target.Scheme + "://" + target.Host + base + rest, namesProxy
	}
	_, isProviderPath := cutPathPrefix(path, base)
	return base + rest, base == "" || !isProviderPath
}

// rewriteRequestBody returns the body of a request as the provider is to receive it. Where the client quotes
// the base URL in it, the provider's own address takes its place, and so the hold key stays here.
func (c call) rewriteRequestBody(r *http.Request) io.Reader {
	if !c.op.QuotesURL || c.interceptedHost != "" {
		return r.Body
	}
	target := c.upstream.provider.URL
	return transform.NewReader(r.Body, streamReplacer{
		from: []byte("//" + r.Host + c.base + "/"),
		to:   []byte("//" + target.Host + strings.TrimSuffix(target.EscapedPath(), "/") + "/"),
	})
}

// streamReplacer replaces one text in a stream.
type streamReplacer struct {
	transform.NopResetter
	from, to []byte
}

func (p streamReplacer) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	for {
		rest := src[read:]
		unchanged := bytes.Index(rest, p.from) // how many bytes are copied as they are
		found := unchanged >= 0
		switch {
		case !found && atEOF:
			unchanged = len(rest)
		case !found: // the end may be the beginning of an occurrence
			unchanged = max(len(rest)-len(p.from)+1, 0)
			err = transform.ErrShortSrc
		}
		n := copy(dst[written:], rest[:unchanged])
		written += n
		read += n
		if n < unchanged {
			return written, read, transform.ErrShortDst
		}
		if !found {
			return written, read, err
		}
		if len(dst)-written < len(p.to) {
			return written, read, transform.ErrShortDst
		}
		written += copy(dst[written:], p.to)
		read += len(p.from)
	}
}
