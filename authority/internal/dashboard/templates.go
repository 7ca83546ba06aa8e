package dashboard

import (
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"net/url"
	"path"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"text/template/parse"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/words"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// templates has one template for each page, by the name of its file. Each is parsed at its first use,
// because parsing all of them would be most of the time that an authority takes to start.
type templates map[string]func() (*template.Template, error)

func listTemplates(functions template.FuncMap) (templates, error) {
	functions["visible"] = escapeInvisibleChars
	names, err := fs.Glob(files, "templates/*.html")
	out := templates{}
	for _, name := range names {
		page := strings.TrimSuffix(path.Base(name), ".html")
		if page != "frame" && !strings.HasPrefix(page, "parts") {
			out[page] = sync.OnceValues(func() (*template.Template, error) { return parsePage(name, functions) })
		}
	}
	return out, err
}

// parsePage parses the file of a page together with the frame and the parts.
func parsePage(name string, functions template.FuncMap) (*template.Template, error) {
	t := template.New("frame.html").Funcs(functions).Option("missingkey=error")
	t, err := t.ParseFS(files, "templates/frame.html", "templates/parts*.html", name)
	if err != nil {
		return nil, err
	}
	for _, defined := range t.Templates() {
		appendVisibleCalls(defined.Tree.Root)
	}
	return t, nil
}

func (ts templates) renderPage(w io.Writer, page string, data any) error {
	t, err := ts[page]()
	if err != nil {
		return err
	}
	return t.Execute(w, data)
}

// appendVisibleCalls ends every action that prints with the template function "visible", so that no
// template can forget it.
func appendVisibleCalls(n parse.Node) {
	switch n := n.(type) {
	case *parse.ListNode:
		if n != nil {
			for _, child := range n.Nodes {
				appendVisibleCalls(child)
			}
		}
	case *parse.ActionNode:
		if len(n.Pipe.Decl) == 0 {
			n.Pipe.Cmds = append(n.Pipe.Cmds, &parse.CommandNode{NodeType: parse.NodeCommand, Args: []parse.Node{parse.NewIdentifier("visible")}})
		}
	case *parse.IfNode:
		appendVisibleCallsToBranches(n.BranchNode)
	case *parse.RangeNode:
		appendVisibleCallsToBranches(n.BranchNode)
	case *parse.WithNode:
		appendVisibleCallsToBranches(n.BranchNode)
	}
}

func appendVisibleCallsToBranches(n parse.BranchNode) {
	appendVisibleCalls(n.List)
	appendVisibleCalls(n.ElseList)
}

// verbatim is the value of a form's field. It is escaped as HTML only, because it is sent back.
type verbatim string

func toVerbatim(v any) verbatim { return verbatim(fmt.Sprint(v)) }

// escapeInvisibleChars shows characters that would hide or reorder the text around them. A line break, which
// users type into text areas, becomes a space.
func escapeInvisibleChars(v any) any {
	switch v := v.(type) {
	case template.HTML, template.URL, verbatim:
		return v
	case fmt.Stringer:
		return escapeInvisibleChars(v.String())
	}
	if text := reflect.ValueOf(v); text.Kind() == reflect.String {
		return safetext.Visible(strings.ReplaceAll(text.String(), "\n", " "))
	}
	return v
}

// templateFuncs are those that templates may call. Times are counted by the store's clock.
func (d *Dashboard) templateFuncs() template.FuncMap {
	now := d.Operator.StoreNow
	stamp := func(say func(t, now time.Time) string) func(time.Time) template.HTML {
		return func(t time.Time) template.HTML {
			return template.HTML(fmt.Sprintf(`<time datetime="%s">%s</time>`, t.UTC().Format(time.RFC3339), say(t, now())))
		}
	}
	return template.FuncMap{
		"num": words.Number, "count": words.Count, "plural": words.Plural, "span": words.ExactSpan, "ordinal": words.Ordinal,
		"list": words.List, "sentence": words.Sentence,
		"now": now, "at": stamp(words.Clock), "second": stamp(words.Second),
		"since": func(t time.Time) string { return words.Span(now().Sub(t)) },
		"until": func(t time.Time) string { return words.Remaining(t, now()) },
		"add":   func(a, b int) int { return a + b },
		"sub":   func(a, b int) int { return a - b },
		"asset": d.assets.versionedURL, "link": pageURL, "mark": stateCSSClass, "holder": formatHolder, "actor": formatActor, "split": splitScope,
		"heldBy": formatLeaseHolder, "holderName": formatShortHolder, "label": formatLabel, "shared": formatSharedMark,
		"nodeOf": newNodeName, "exact": toVerbatim, "typable": normalizeVisibleName, "literally": exactInputPattern,
		"linkLease": leasePageURL, "forecastRows": buildForecastRows, "linkAtGrant": scopeAtURL, "historyRows": func() int { return operator.MaxHistoryRows },
	}
}

// pageURL returns the address of a page. pairs are the names and values of its parameters; empty
// values are left out.
func pageURL(path string, pairs ...any) template.URL {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if value := fmt.Sprint(pairs[i+1]); value != "" {
			q.Set(fmt.Sprint(pairs[i]), value)
		}
	}
	return encodeURL(path, q)
}

func encodeURL(path string, q url.Values) template.URL {
	query := strings.NewReplacer("%2F", "/", "%3A", ":", "%2A", "*").Replace(q.Encode()) // allowed in a query, and easier to read
	return template.URL((&url.URL{Path: path, RawQuery: query}).String())
}

func scopePageURL(s any) template.URL { return pageURL("/scope", "s", s) }

func leasePageURL(l lease.Lease) template.URL { return pageURL("/lease", "id", l.ID) }

// stateCSSClass gives a state its shape. The page /legend explains the shapes.
func stateCSSClass(state any) string {
	switch fmt.Sprint(state) {
	case "blocked", "asked", "silent", "unknown", "critical", "unconfirmed", "unseen":
		return "st closed"
	case "overdue", "warning", "unfetched", "pausing":
		return "st late"
	case "uncertain", "flapping", "slow", "unreachable", "crashed", "stalled", "rebooted":
		return "st shaky"
	case "quarantined", "disk-full", "disk-failing", "wrong-clock", "cannot-run-jobs":
		return "st broken"
	case "frozen", "drained", "revoked", "removed":
		return "st shut"
	case "draining", "cleaning", "resetting", "reopening", "claimed", "recovered", "handing-over", "letting-go", "arriving":
		return "st half"
	case "waiting", "free", "kept", "queue", "reserved", "running", "stopped", "elsewhere", "other-site", "store-fails", "reconnecting":
		return "st ring"
	}
	return "st"
}

// formatHolder reads "deployment web-6". A user has only a name, and the id of a delegation tells nothing.
func formatHolder(h lease.Holder) string {
	switch h.Kind {
	case lease.HolderPerson:
		return actorDisplayName(h.ID)
	case lease.HolderDelegation:
		return "a delegation"
	default:
		return strings.TrimSpace(string(h.Kind) + " " + h.ID)
	}
}

// formatLeaseHolder is formatHolder for a table or a list, where it is not part of a sentence.
func formatLeaseHolder(l lease.Lease) string {
	if l.IsDelegation() {
		return "delegated to " + l.Node
	}
	return lease.MarkShared(formatHolder(l.Holder), l.IsShared())
}

// formatSharedMark returns what follows the name of a shared holder or request.
func formatSharedMark(isShared bool) string { return lease.MarkShared("", isShared) }

// formatShortHolder reads "web-6". The holder of a delegation is its node.
func formatShortHolder(h lease.Holder, node string) string {
	if h.Kind == lease.HolderDelegation {
		return node
	}
	return actorDisplayName(h.ID)
}

func actorDisplayName(actor string) string { return strings.TrimPrefix(actor, access.OperatorPrefix) }

// formatActor is actorDisplayName for the audit log, where a join token can act too.
func formatActor(actor string) string {
	if fingerprint, isToken := strings.CutPrefix(actor, "token:"); isToken {
		return "join token " + fingerprint
	}
	return actorDisplayName(actor)
}

// scopeName is a scope or a pattern in the two parts that a page shows differently.
type scopeName struct {
	Prefix, Name string
	Page         template.URL
}

func splitScope(v any) scopeName {
	text := fmt.Sprint(v)
	at := strings.IndexByte(text, ':') + 1
	out := scopeName{Prefix: text[:at], Name: text[at:], Page: scopePageURL(text)}
	if _, err := scope.Parse(text); err != nil || strings.Contains(text, "*") {
		out.Page = pageURL("/find", "q", text)
	}
	return out
}

// nodeName tells a node from its namesakes in other tenants.
type nodeName struct{ Name, Tenant string }

// newNodeName takes a tenant, or a scope of it.
func newNodeName(name string, in any) nodeName {
	tenant, _, _ := strings.Cut(fmt.Sprint(in), "/")
	return nodeName{name, tenant}
}

// normalizeVisibleName returns a name as a user reads it on a page: with escapes for what cannot be seen,
// and with single spaces.
func normalizeVisibleName(name string) string {
	return strings.Join(strings.Fields(safetext.Visible(name)), " ")
}

// exactInputPattern returns the pattern attribute of a field that takes exactly this text. Browsers compile
// it with the flag v, which allows the escapes of QuoteMeta.
func exactInputPattern(text string) verbatim { return verbatim(regexp.QuoteMeta(text)) }
