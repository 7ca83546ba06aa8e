package main

import (
	"go/types"
	"maps"
	"slices"
	"strings"
)

// frozenNames collects what importers can name or use.
type frozenNames struct {
	module  string
	names   map[string]bool
	visited map[*types.TypeName]bool
}

// listFrozenNames returns the exported names of the public packages, and the members of each type that these hand out.
// Generated code is left out, because the files in proto/ list it already.
func listFrozenNames(m module) []string {
	f := &frozenNames{module: m.path, names: map[string]bool{}, visited: map[*types.TypeName]bool{}}
	for _, p := range m.packages {
		for _, name := range p.Scope().Names() {
			if o := p.Scope().Lookup(name); o.Exported() && f.isListed(p) {
				f.names[f.qualifyName(o)] = true
				f.visitType(o.Type())
			}
		}
	}
	return slices.Sorted(maps.Keys(f.names))
}

func (f *frozenNames) isListed(p *types.Package) bool {
	if p == nil { // of a type of the language, such as error
		return false
	}
	path := p.Path() + "/"
	return strings.HasPrefix(path, f.module+"/") && !strings.HasPrefix(path, f.module+"/proto/")
}

func (f *frozenNames) qualifyName(o types.Object) string {
	return strings.TrimPrefix(o.Pkg().Path(), f.module+"/") + "." + o.Name()
}

// visitType finds the named types in t.
func (f *frozenNames) visitType(t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		for argument := range t.TypeArgs().Types() {
			f.visitType(argument)
		}
		f.addMembers(t.Origin())
	case *types.Signature:
		for _, part := range slices.Concat(listTypes(t.Params()), listTypes(t.Results())) {
			f.visitType(part)
		}
	case *types.Map:
		f.visitType(t.Key())
		f.visitType(t.Elem())
	case interface{ Elem() types.Type }:
		f.visitType(t.Elem())
	case *types.Struct, *types.Interface:
		for _, member := range listMembers(t) {
			f.visitType(member.Type())
		}
	}
}

func (f *frozenNames) addMembers(t *types.Named) {
	if f.visited[t.Obj()] || !f.isListed(t.Obj().Pkg()) {
		return
	}
	f.visited[t.Obj()] = true
	name := f.qualifyName(t.Obj())
	f.names[name] = true
	for _, member := range listMembers(t) {
		f.names[name+"."+member.Name()] = true
		f.visitType(member.Type())
	}
	f.visitType(t.Underlying())
}

// listMembers returns the exported fields and methods of t, with the promoted ones.
func listMembers(t types.Type) (members []types.Object) {
	for name := range listFieldNames(t, map[types.Type]bool{}) {
		if field, _, _ := types.LookupFieldOrMethod(t, true, nil, name); field != nil {
			members = append(members, field)
		}
	}
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for method := range types.NewMethodSet(t).Methods() {
		if method.Obj().Exported() {
			members = append(members, method.Obj())
		}
	}
	return members
}
