package memo

import (
	"reflect"
	"strings"
)

// layout says where a type has plain bytes, and where it points to more.
type layout struct {
	typ    reflect.Type
	number int // among the layouts of its reader
	size   uintptr
	plain  []span // without padding
	links  []link
}

type span struct{ from, to uintptr }

// link is a string, pointer, slice, map or interface within a value.
type link struct {
	offset    uintptr
	typ       reflect.Type
	key, elem *layout
}

type layouts map[reflect.Type]*layout

func (all layouts) layoutOf(t reflect.Type) *layout {
	if all[t] == nil {
		all[t] = &layout{typ: t, number: len(all) + 1, size: t.Size()}
		all.addPart(all[t], t, 0)
	}
	return all[t]
}

// addPart extends l by a part of type t.
func (all layouts) addPart(l *layout, t reflect.Type, offset uintptr) {
	switch t.Kind() {
	case reflect.Func, reflect.Chan, reflect.UnsafePointer:
	case reflect.Struct:
		for f := range t.Fields() {
			all.addPart(l, f.Type, offset+f.Offset)
		}
	case reflect.Array:
		for i := range uintptr(t.Len()) {
			all.addPart(l, t.Elem(), offset+i*t.Elem().Size())
		}
	case reflect.String, reflect.Interface:
		if !isIgnoredType(t) {
			l.links = append(l.links, link{offset: offset, typ: t})
		}
	case reflect.Pointer, reflect.Slice:
		if !isIgnoredType(t.Elem()) {
			l.links = append(l.links, link{offset: offset, typ: t, elem: all.layoutOf(t.Elem())})
		}
	case reflect.Map:
		l.links = append(l.links, link{offset: offset, typ: t, key: all.layoutOf(t.Key()), elem: all.layoutOf(t.Elem())})
	default:
		l.addPlain(span{offset, offset + t.Size()})
	}
}

func (l *layout) addPlain(s span) {
	if last := len(l.plain) - 1; last >= 0 && l.plain[last].to == s.from {
		l.plain[last].to = s.to
		return
	}
	l.plain = append(l.plain, s)
}

// isIgnoredType reports whether t is a logger, a metric or a time zone.
func isIgnoredType(t reflect.Type) bool {
	path := t.PkgPath()
	return strings.HasPrefix(path, "go.uber.org/zap") || strings.HasPrefix(path, "github.com/prometheus/") || t.String() == "time.Location"
}
