package main

import (
	"go/types"
	"slices"
)

// compareMembers compares two structs or two interfaces.
func (c *comparison) compareMembers(name string, was, is types.Type) {
	c.compareMethods(name, was, is)
	if types.Comparable(was) && !types.Comparable(is) {
		c.report(name, "can no longer be compared")
	}
	if was, ok := was.(*types.Interface); ok {
		c.reportAddedMethods(name, was, is.(*types.Interface))
		return
	}
	for field := range listFieldNames(was, map[types.Type]bool{}) {
		if old, at, _ := types.LookupFieldOrMethod(was, true, nil, field); old != nil {
			now, nowAt, _ := types.LookupFieldOrMethod(is, true, nil, field)
			c.compareObjects(name+"."+field, old, now)
			if len(at) == 1 && len(nowAt) > 1 {
				c.report(name+"."+field, "has moved into an embedded struct, so a literal cannot name it")
			}
		}
	}
}

func (c *comparison) compareMethods(name string, was, is types.Type) {
	present := types.NewMethodSet(is)
	for old := range types.NewMethodSet(was).Methods() {
		var now types.Object
		if found := present.Lookup(old.Obj().Pkg(), old.Obj().Name()); found != nil {
			now = found.Obj()
		}
		c.compareObjects(name+"."+old.Obj().Name(), old.Obj(), now)
	}
}

func (c *comparison) reportAddedMethods(name string, was, is *types.Interface) {
	known := map[string]bool{}
	for m := range was.Methods() {
		if !m.Exported() {
			return // others can implement it only by embedding
		}
		known[m.Name()] = true
	}
	for m := range is.Methods() {
		if !known[m.Name()] {
			c.report(name+"."+m.Name(), "is added to an interface")
		}
	}
}

// reportLostImplementations finds what the exported methods do not show: a type that has lost the
// unexported method of an interface.
func (c *comparison) reportLostImplementations() {
	for oldInterface, newInterface := range c.paired {
		if !types.IsInterface(oldInterface.Type()) {
			continue
		}
		for was, is := range c.paired {
			if implements(was, oldInterface) && !implements(is, newInterface) && hasUnexportedMethod(oldInterface) {
				c.report(formatType(was.Type()), "no longer implements "+formatType(oldInterface.Type()))
			}
		}
	}
}

func implements(t, iface *types.TypeName) bool {
	return types.AssignableTo(t.Type(), iface.Type()) || types.AssignableTo(types.NewPointer(t.Type()), iface.Type())
}

func hasUnexportedMethod(iface *types.TypeName) bool {
	return slices.ContainsFunc(slices.Collect(iface.Type().Underlying().(*types.Interface).Methods()), func(m *types.Func) bool { return !m.Exported() })
}

// listFieldNames returns the exported fields of a struct, with those of embedded structs.
func listFieldNames(t types.Type, seen map[types.Type]bool) map[string]bool {
	if p, ok := types.Unalias(t).(*types.Pointer); ok {
		t = p.Elem()
	}
	s, ok := t.Underlying().(*types.Struct)
	if !ok || seen[s] {
		return nil
	}
	seen[s] = true
	names := map[string]bool{}
	for f := range s.Fields() {
		if f.Exported() {
			names[f.Name()] = true
		}
		if f.Embedded() {
			for name := range listFieldNames(f.Type(), seen) {
				names[name] = true
			}
		}
	}
	return names
}
