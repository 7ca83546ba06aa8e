package archtest

import (
	"fmt"
	"go/ast"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
)

// proseName matches the names of fields, methods and variables that hold a text for users.
var proseName = regexp.MustCompile(`^(Error|Parked|GetParked|parked|Seen|msg)$|([dD]etail|[rR]eason|[mM]essage|[wW]hy|[cC]ause)$`)

// typedName matches those of these names that stand for a typed word when two of them are compared.
var typedName = regexp.MustCompile(`^NoReason$|[cC]ause$`)

// textMatcher matches the functions that search or parse a text. Those that only trim or replace
// decide nothing.
var textMatcher = regexp.MustCompile(`^(strings|bytes)\.(Has|Contains$|Cut|Index$|LastIndex$|Split|EqualFold|Count)|^fmt\.Sscan|^strconv\.(Atoi|Parse)|\.(Match|Find\w*)String`)

// allowedProseReaders may match a text outside a legacy.go, each for a reason. A key is a file and a function.
func allowedProseReaders() map[string]string {
	return map[string]string{
		"shared/transport/apiserver/json.go withAllowedFields":                         "protojson has no type for an unknown field; it only adds advice",
		"sidecar/internal/uplink/enroll.go explainEnrolFailure":                        "gRPC has the cause of a failed dial only in its text; it only shortens a message",
		"sidecar/internal/egress/proxy/protocol/graphqlresponse.go matchesAny":         "some GraphQL servers name the kind of an error only in its message",
		"sidecar/internal/cli/show/escape.go FormatError":                              "it finds the joined errors in their wrapper's text, to escape each; it knows no wording",
		"sidecar/internal/cli/show/epochs.go ShortenEpochs":                            "stored reasons and the messages of daemons have the long epoch; it only shortens a message",
		"sidecar/internal/egress/proxy/grpc.go replayGRPCOutcome":                      "a stored effect has no field for a gRPC status; the outcome itself is typed",
		"authority/internal/coordinator/operator/jointoken.go checkTokenRevokedBefore": "an audit line has no field for a token; the whole text is compared",
		"authority/internal/coordinator/operator/priority.go describeSamePriority":     "an audit line has no field for a request; it only adds a name to a message",
	}
}

// allowedTextComparisons may compare two texts, and match none in another way. A key is as in allowedProseReaders.
func allowedTextComparisons() map[string]string {
	const isCopied = "it only stores, sends or prints the text again when that has changed"
	return map[string]string{
		"authority/internal/coordinator/earlierdecision.go RecordConflict": "it only leaves out an audit line that equals an earlier one",
		"authority/internal/coordinator/quota/admit.go Settle":             "both are of the type lease.Reason",
		"authority/internal/dashboard/audit.go isContinuedBy":              "it only shows equal lines as one row",
		"authority/internal/engine/decide/waiting.go storeParking":         isCopied,
		"shared/lease/blockreason.go updateBlockReason":                    isCopied,
		"sidecar/node/queue.go notifyParked":                               isCopied,
		"sidecar/node/requests.go notifyUnanswered":                        isCopied,
		"sidecar/node/session.go setSiteWaitReason":                        isCopied,
	}
}

// checkNoProseMatching finds code that searches, parses or compares a text for users. It follows a
// text through the variables of one function.
func checkNoProseMatching(t *Tree) []string {
	var out []string
	for _, p := range t.Packages {
		if p.isTestHarness() {
			continue
		}
		sentences := findSentenceConstants(p)
		for f := range p.eachSourceFile {
			if path.Base(f.Path) != "legacy.go" {
				out = append(out, t.findProseMatching(f, sentences)...)
			}
		}
	}
	return out
}

func (t *Tree) findProseMatching(f *File, sentences map[string]bool) []string {
	var out []string
	for _, decl := range f.Syntax.Decls {
		key := f.Path
		if fn, ok := decl.(*ast.FuncDecl); ok {
			key += " " + fn.Name.Name
		}
		if allowedProseReaders()[key] != "" {
			continue
		}
		finder := proseFinder{sentences: sentences, variables: map[string]bool{}, mayCompareTexts: allowedTextComparisons()[key] != ""}
		ast.Inspect(decl, func(n ast.Node) bool {
			if how := finder.inspectNode(n); how != "" {
				out = append(out, fmt.Sprintf("%s: %s", t.formatPosition(f, n), how))
			}
			return true
		})
	}
	return out
}

// findSentenceConstants returns the names of the package's constants that have several words.
func findSentenceConstants(p *Package) map[string]bool {
	names := map[string]bool{}
	for f := range p.eachSourceFile {
		ast.Inspect(f.Syntax, func(n ast.Node) bool {
			if _, isFunction := n.(*ast.FuncDecl); isFunction {
				return false
			}
			spec, ok := n.(*ast.ValueSpec)
			if ok && len(spec.Values) == 1 && (proseFinder{}).isSentence(spec.Values[0]) {
				names[spec.Names[0].Name] = true
			}
			return true
		})
	}
	return names
}

// proseFinder inspects the nodes of one declaration in their order.
type proseFinder struct {
	sentences map[string]bool // constants of the package
	variables map[string]bool // that a text for users was assigned to

	mayCompareTexts bool // it is one of allowedTextComparisons
}

// inspectNode says how a node matches a text for users, or returns "".
func (p proseFinder) inspectNode(n ast.Node) string {
	switch n := n.(type) {
	case *ast.AssignStmt:
		for i, value := range n.Rhs {
			if name, ok := n.Lhs[i].(*ast.Ident); ok && p.isProse(value) {
				p.variables[name.Name] = true
			}
		}
	case *ast.CallExpr:
		if name := calledName(n); textMatcher.MatchString(name) && slices.ContainsFunc(n.Args, p.isProse) {
			return name + " reads a text for users"
		}
	case *ast.BinaryExpr:
		isComparison := n.Op == token.EQL || n.Op == token.NEQ
		if isComparison && (p.comparesWithSentence(n.X, n.Y) || p.comparesWithSentence(n.Y, n.X)) {
			return "compares a text for users with a sentence"
		}
		if isComparison && !p.mayCompareTexts && p.areBothTexts(n.X, n.Y) {
			return "compares two texts for users"
		}
	case *ast.SwitchStmt:
		for _, clause := range n.Body.List {
			if p.comparesWithSentence(n.Tag, clause.(*ast.CaseClause).List...) {
				return "switches on a text for users"
			}
		}
	}
	return ""
}

// areBothTexts reports whether a and b are texts for users, and neither is a typed word.
func (p proseFinder) areBothTexts(a, b ast.Expr) bool {
	isText := func(e ast.Expr) bool { return p.isProse(e) && !isTypedWord(e) }
	return isText(a) && isText(b)
}

func isTypedWord(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return typedName.MatchString(e.Name)
	case *ast.SelectorExpr:
		return typedName.MatchString(e.Sel.Name)
	}
	return false
}

func (p proseFinder) comparesWithSentence(text ast.Expr, others ...ast.Expr) bool {
	return p.isProse(text) && slices.ContainsFunc(others, p.isSentence)
}

// isProse reports whether e is a text for users, also after a conversion or a function of package strings.
func (p proseFinder) isProse(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return p.variables[e.Name] || proseName.MatchString(e.Name)
	case *ast.SelectorExpr:
		return proseName.MatchString(e.Sel.Name)
	case *ast.SliceExpr:
		return p.isProse(e.X)
	case *ast.CallExpr:
		name := calledName(e)
		_, isSliceConversion := e.Fun.(*ast.ArrayType)
		if isSliceConversion || name == "string" || strings.HasPrefix(name, "strings.") {
			return slices.ContainsFunc(e.Args, p.isProse)
		}
		return p.isProse(e.Fun)
	}
	return false
}

// isSentence reports whether e is written with a space in it. A typed reason has none.
func (p proseFinder) isSentence(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.BasicLit:
		return e.Kind == token.STRING && strings.Contains(e.Value, " ")
	case *ast.Ident:
		return p.sentences[e.Name]
	case *ast.BinaryExpr:
		return e.Op == token.ADD && (p.isSentence(e.X) || p.isSentence(e.Y))
	}
	return false
}

// calledName returns "f" or "x.f" for a call, and ".f" if x is no plain name.
func calledName(call *ast.CallExpr) string {
	switch fun := call.Fun.(type) {
	case *ast.Ident:
		return fun.Name
	case *ast.SelectorExpr:
		if x, ok := fun.X.(*ast.Ident); ok {
			return x.Name + "." + fun.Sel.Name
		}
		return "." + fun.Sel.Name
	}
	return ""
}
