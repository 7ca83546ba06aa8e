package main

import (
	"fmt"
	"go/token"
	"go/types"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// comparison pairs the named types of a release with those of the present tree.
type comparison struct {
	module  string
	paired  map[*types.TypeName]*types.TypeName
	pending []func() // compare the members of paired types
	breaks  []string
}

// findBreaks returns a line for each incompatible change.
func findBreaks(released, present module) []string {
	c := &comparison{module: released.path, paired: map[*types.TypeName]*types.TypeName{}}
	var values []func()
	for _, path := range slices.Sorted(maps.Keys(released.packages)) {
		short := strings.TrimPrefix(path, released.path+"/")
		was := released.packages[path].Scope()
		is := present.packages[path]
		if is == nil {
			if slices.ContainsFunc(was.Names(), token.IsExported) { // a folder of tests exports nothing
				c.report(short, "is removed")
			}
			continue
		}
		for _, name := range was.Names() {
			compare := func() { c.compareObjects(short+"."+name, was.Lookup(name), is.Scope().Lookup(name)) }
			if _, isType := was.Lookup(name).(*types.TypeName); isType {
				compare() // first, so that a type is paired under its public name
			} else {
				values = append(values, compare)
			}
		}
	}
	c.pending = append(c.pending, values...)
	for i := 0; i < len(c.pending); i++ { // it grows
		c.pending[i]()
	}
	c.reportLostImplementations()
	slices.Sort(c.breaks)
	return slices.Compact(c.breaks)
}

func (c *comparison) report(name, what string) { c.breaks = append(c.breaks, name+" "+what) }

func (c *comparison) compareObjects(name string, was, is types.Object) {
	switch {
	case !was.Exported():
	case is == nil:
		c.report(name, "is removed")
	case reflect.TypeOf(was) != reflect.TypeOf(is):
		c.report(name, "is another kind of declaration")
	case !c.matchTypes(name, was.Type(), is.Type()):
		c.report(name, fmt.Sprintf("was %s, and is %s", formatType(was.Type()), formatType(is.Type())))
	}
}

func formatType(t types.Type) string {
	return types.TypeString(types.Unalias(t), (*types.Package).Name)
}

// matchTypes reports whether is can stand for was. Differences of members are reported by themselves.
func (c *comparison) matchTypes(name string, was, is types.Type) bool {
	was, is = types.Unalias(was), types.Unalias(is)
	if reflect.TypeOf(was) != reflect.TypeOf(is) {
		return false
	}
	switch was := was.(type) {
	case *types.Named:
		is := is.(*types.Named)
		return c.pairNamedTypes(name, was.Origin(), is.Origin()) && c.matchLists(name, slices.Collect(was.TypeArgs().Types()), slices.Collect(is.TypeArgs().Types()))
	case *types.Signature:
		is := is.(*types.Signature)
		return was.Variadic() == is.Variadic() && was.TypeParams().Len() == is.TypeParams().Len() &&
			c.matchLists(name, listTypes(was.Params()), listTypes(is.Params())) && c.matchLists(name, listTypes(was.Results()), listTypes(is.Results()))
	case *types.Struct:
		c.compareMembers(name, was, is)
		return was.NumFields() == is.(*types.Struct).NumFields() // importers spell an unnamed struct out
	case *types.Interface:
		c.compareMembers(name, was, is)
		return true
	case *types.TypeParam:
		return was.Index() == is.(*types.TypeParam).Index()
	case *types.Map:
		is := is.(*types.Map)
		return c.matchTypes(name, was.Key(), is.Key()) && c.matchTypes(name, was.Elem(), is.Elem())
	case *types.Array:
		return was.Len() == is.(*types.Array).Len() && c.matchTypes(name, was.Elem(), is.(*types.Array).Elem())
	case *types.Chan:
		return was.Dir() == is.(*types.Chan).Dir() && c.matchTypes(name, was.Elem(), is.(*types.Chan).Elem())
	case *types.Pointer:
		return c.matchTypes(name, was.Elem(), is.(*types.Pointer).Elem())
	case *types.Slice:
		return c.matchTypes(name, was.Elem(), is.(*types.Slice).Elem())
	}
	return types.Identical(was, is)
}

func (c *comparison) matchLists(name string, was, is []types.Type) bool {
	return slices.EqualFunc(was, is, func(was, is types.Type) bool { return c.matchTypes(name, was, is) })
}

func listTypes(t *types.Tuple) (all []types.Type) {
	for v := range t.Variables() {
		all = append(all, v.Type())
	}
	return all
}

// pairNamedTypes reports false if was has another successor already. A type of another module must keep its name.
func (c *comparison) pairNamedTypes(name string, was, is *types.Named) bool {
	if p := was.Obj().Pkg(); p == nil || !strings.HasPrefix(p.Path()+"/", c.module+"/") {
		return was.String() == is.String()
	}
	if successor, ok := c.paired[was.Obj()]; ok {
		return successor == is.Obj()
	}
	c.paired[was.Obj()] = is.Obj()
	c.pending = append(c.pending, func() {
		c.compareMethods(name, was, is)
		c.compareMethods(name, types.NewPointer(was), types.NewPointer(is))
		if was.TypeParams().Len() != is.TypeParams().Len() || !c.matchUnderlyingTypes(name, was.Underlying(), is.Underlying()) {
			c.report(name, "has another underlying type")
		}
	})
	return true
}

// matchUnderlyingTypes lets a named struct gain fields.
func (c *comparison) matchUnderlyingTypes(name string, was, is types.Type) bool {
	_, wasStruct := was.(*types.Struct)
	_, isStruct := is.(*types.Struct)
	return c.matchTypes(name, was, is) || wasStruct && isStruct
}
