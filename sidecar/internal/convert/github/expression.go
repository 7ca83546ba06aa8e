package github

import (
	"regexp"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

var (
	matrixReference = regexp.MustCompile(`(?i)\b(matrix|strategy)\b`)
	// stepOnlyProperty is set by the runner, which GitHub chooses after it has evaluated `concurrency`.
	stepOnlyProperty = regexp.MustCompile(`\bgithub\.(action\w*|env|event_path|path|token|workspace)\b`)
)

// parseValue splits a name at its expressions, which a step evaluates later. GitHub sets github.job only in
// steps. In `concurrency` it is empty, so it is replaced by an empty text.
func parseValue(text string) plan.Value {
	const job = "github.job"
	var b strings.Builder
	for i, end := 0, 0; i < len(text); i++ { // end is that of the current expression
		if i >= end {
			end = i + plan.TemplateLength(text[i:])
		}
		if rest, ok := strings.CutPrefix(text[i:], job); ok && i < end && plan.WordLength(rest) == 0 && strings.Contains("{ (,|&=!", text[i-1:i]) {
			b.WriteString("''")
			i += len(job) - 1
			continue
		}
		b.WriteByte(text[i])
	}
	return plan.SplitAtExpressions(b.String(), plan.TemplateLength)
}

// unwrapExpression returns the text between the braces if the node is exactly one expression, or else "".
func unwrapExpression(n *yamltree.Node) string {
	text := strings.TrimSpace(n.Text())
	if plan.TemplateLength(text) != len(text) || !strings.HasSuffix(text, "}}") || len(text) > plan.MaxName {
		return ""
	}
	return strings.TrimSpace(text[len("${{") : len(text)-len("}}")])
}
