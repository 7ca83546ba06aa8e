package archtest

import (
	"go/ast"
	"go/token"
	"slices"
)

// checkNoStepInHeads looks at the statement before the semicolon of each if and switch, in tests too.
func checkNoStepInHeads(t *Tree) []string {
	var out []string
	for _, p := range t.Packages {
		for _, f := range p.Files {
			if f.Generated {
				continue
			}
			for n := range ast.Preorder(f.Syntax) {
				if hidesStep(n) {
					out = append(out, t.formatPosition(f, n)+": has a step in its head; put it on a line of its own")
				}
			}
		}
	}
	return out
}

func hidesStep(n ast.Node) bool {
	switch s := n.(type) {
	case *ast.IfStmt:
		return s.Init != nil && !servesCondition(s.Init, s.Cond)
	case *ast.SwitchStmt:
		return s.Init != nil && !servesCondition(s.Init, s.Body) && !servesCondition(s.Init, s.Tag)
	}
	return false
}

// servesCondition is true of a statement that declares what the condition tests. It is also true of
// a call whose err or ok the condition tests.
func servesCondition(init ast.Stmt, condition ast.Node) bool {
	assign, ok := init.(*ast.AssignStmt)
	if !ok || condition == nil {
		return false
	}
	isTested := func(e ast.Expr) bool { return usesVariable(condition, e) }
	if assign.Tok == token.DEFINE {
		return slices.ContainsFunc(assign.Lhs, isTested)
	}
	last, ok := assign.Lhs[len(assign.Lhs)-1].(*ast.Ident)
	isOutcome := ok && (last.Name == "err" || last.Name == "ok")
	return isOutcome && len(assign.Rhs) == 1 && isTested(last)
}

func usesVariable(n ast.Node, variable ast.Expr) bool {
	want, ok := variable.(*ast.Ident)
	if !ok {
		return false
	}
	for inner := range ast.Preorder(n) {
		if name, ok := inner.(*ast.Ident); ok && name.Name == want.Name {
			return true
		}
	}
	return false
}
