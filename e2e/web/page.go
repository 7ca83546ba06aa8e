package web

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/net/html"
)

// Page is an answer of the dashboard.
type Page struct {
	Status int
	Header http.Header
	URL    *url.URL // after redirects
	HTML   string

	client *Client
}

func (p *Page) parseHTML() *html.Node {
	root, _ := html.Parse(strings.NewReader(p.HTML)) // a reader of a string never fails
	return root
}

// Text returns the words of the page's main part, with single spaces.
func (p *Page) Text() string {
	for _, main := range findElements(p.parseHTML(), "main") {
		return textContent(main)
	}
	return p.HTML
}

// Click follows the first link whose text contains label. Links of the main part go first.
func (p *Page) Click(ctx context.Context, label string) (*Page, error) {
	root := p.parseHTML()
	for _, part := range append(findElements(root, "main"), root) {
		for _, a := range findElements(part, "a") {
			href, _ := findAttribute(a, "href")
			if strings.Contains(textContent(a), label) {
				return p.client.Get(ctx, href)
			}
		}
	}
	return nil, fmt.Errorf("%s has no link %q: %s", p.URL.Path, label, p.Text())
}

// Form returns the action and the preset fields of the form whose button contains label.
func (p *Page) Form(label string) (action string, fields url.Values, err error) {
	for _, form := range findElements(p.parseHTML(), "form") {
		for _, button := range findElements(form, "button") {
			if strings.Contains(textContent(button), label) {
				action, _ = findAttribute(form, "action")
				return action, defaultFields(append(findElements(form, "input"), button)), nil
			}
		}
	}
	return "", nil, fmt.Errorf("%s has no button %q: %s", p.URL.Path, label, p.Text())
}

// Press fills in a form, and sends it with the button that contains label.
func (p *Page) Press(ctx context.Context, label string, values url.Values) (*Page, error) {
	action, fields, err := p.Form(label)
	if err != nil {
		return nil, err
	}
	maps.Copy(fields, values)
	return p.client.Post(ctx, action, fields)
}

// Value returns the value of the first input with a name, also of a box that is not ticked.
func (p *Page) Value(name string) string {
	for _, input := range findElements(p.parseHTML(), "input") {
		if own, _ := findAttribute(input, "name"); own == name {
			value, _ := findAttribute(input, "value")
			return value
		}
	}
	return ""
}

func defaultFields(controls []*html.Node) url.Values {
	fields := url.Values{}
	for _, c := range controls {
		name, _ := findAttribute(c, "name")
		value, _ := findAttribute(c, "value")
		kind, _ := findAttribute(c, "type")
		_, checked := findAttribute(c, "checked")
		needsCheck := kind == "checkbox" || kind == "radio"
		if name != "" && (checked || !needsCheck) {
			fields.Add(name, value)
		}
	}
	return fields
}

func findElements(in *html.Node, name string) (out []*html.Node) {
	for n := range in.Descendants() {
		if n.Type == html.ElementNode && n.Data == name {
			out = append(out, n)
		}
	}
	return out
}

func findAttribute(n *html.Node, name string) (string, bool) {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val, true
		}
	}
	return "", false
}

func textContent(in *html.Node) string {
	var b strings.Builder
	for n := range in.Descendants() {
		if n.Type == html.TextNode {
			b.WriteString(n.Data)
		} else if strings.Contains(" br td th dt dd li p h1 h2 h3 svg ", " "+n.Data+" ") {
			b.WriteString(" ")
		}
	}
	return strings.Join(strings.Fields(b.String()), " ")
}
