package dashboard

import (
	"fmt"
	"html/template"
	"io/fs"
	"path"
	"reflect"
	"strings"
	"text/template/parse"

	"github.com/forgeyard/concurrency/shared/plaintext"
)

// templates has one template for each page, by the name of its file. Each contains the files
// whose names begin with "frame" or "parts" too.
type templates map[string]*template.Template

func parseTemplates(functions template.FuncMap) (templates, error) {
	functions["visible"] = escapeInvisibleChars
	names, err := fs.Glob(files, "templates/*.html")
	out := templates{}
	for _, name := range names {
		page := strings.TrimSuffix(path.Base(name), ".html")
		if page == "frame" || page == "parts" {
			continue
		}
		t, err := template.New("frame.html").Funcs(functions).Option("missingkey=error").ParseFS(files, "templates/frame.html", "templates/parts.html", name)
		if err != nil {
			return nil, err
		}
		for _, defined := range t.Templates() {
			appendVisibleCalls(defined.Tree.Root)
		}
		out[page] = t
	}
	return out, err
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

// escapeInvisibleChars shows line breaks, and characters that would hide or reorder the text around them.
func escapeInvisibleChars(v any) any {
	switch v := v.(type) {
	case template.HTML, template.URL, verbatim:
		return v
	case fmt.Stringer:
		return plaintext.Visible(v.String())
	}
	if text := reflect.ValueOf(v); text.Kind() == reflect.String {
		return plaintext.Visible(text.String())
	}
	return v
}
