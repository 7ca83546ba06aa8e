package referencetest

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
)

const modulePath = "github.com/forgeyard/concurrency/"

// source has the comments and constants of one package, which reflection does not see.
type source struct {
	fields    map[string]string // comments, by Type.Field
	constants []constant        // in the order of their declaration
}

// constant is one that has a literal value.
type constant struct{ Name, Type, Value, Meaning string }

func parseSource(dir string) (*source, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}
	s := &source{fields: map[string]string{}}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			return nil, err
		}
		for _, d := range file.Decls {
			if decl, ok := d.(*ast.GenDecl); ok {
				s.addDeclaration(decl)
			}
		}
	}
	return s, nil
}

func (s *source) addDeclaration(decl *ast.GenDecl) {
	for _, spec := range decl.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			if fields, ok := spec.Type.(*ast.StructType); ok {
				for _, f := range fields.Fields.List {
					for _, name := range f.Names {
						s.fields[spec.Name.Name+"."+name.Name] = readComment(name.Name, cmp.Or(f.Comment, f.Doc))
					}
				}
			}
		case *ast.ValueSpec:
			if decl.Tok != token.CONST || len(spec.Values) != 1 {
				continue
			}
			comment := cmp.Or(spec.Comment, spec.Doc)
			if !decl.Lparen.IsValid() {
				comment = cmp.Or(comment, decl.Doc)
			}
			if literal, ok := spec.Values[0].(*ast.BasicLit); ok && literal.Value != `""` {
				name := spec.Names[0].Name
				s.constants = append(s.constants, constant{name, fmt.Sprint(spec.Type), strings.Trim(literal.Value, `"`), readComment(name, comment)})
			}
		}
	}
}

// readComment returns a comment as one line, without the Go name that a doc comment begins with.
func readComment(name string, comment *ast.CommentGroup) string {
	text := strings.Join(strings.Fields(comment.Text()), " ")
	for _, start := range []string{name + " is ", name + " are ", name + " "} {
		if rest, ok := strings.CutPrefix(text, start); ok && strings.HasSuffix(text, ".") {
			text = rest
			break
		}
	}
	return strings.TrimSuffix(text, ".")
}

// selectCodes returns the constants that match. Each must have a comment.
func (s *source) selectCodes(matches func(constant) bool) ([]constant, error) {
	var out []constant
	for _, c := range s.constants {
		if !matches(c) {
			continue
		}
		if c.Meaning == "" {
			return nil, fmt.Errorf("%s has no description: add a comment to its line", c.Name)
		}
		out = append(out, c)
	}
	return out, nil
}
