package memo

import (
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"reflect"
	"slices"
	"unsafe"
)

// reader visits everything that a value points to.
type reader struct {
	layouts layouts
	seed    maphash.Seed

	// Of the last value.
	text    []byte         // its contents, without addresses
	visited map[region]int // the targets of pointers, numbered from 1
	regions []region
	maps    []entries
}

func newReader() *reader {
	return &reader{layouts: layouts{}, seed: maphash.MakeSeed(), visited: map[region]int{}}
}

// fingerprint reads v and hashes its contents.
func (r *reader) fingerprint(v any) uint64 {
	r.text, r.regions, r.maps = r.text[:0], r.regions[:0], r.maps[:0]
	clear(r.visited)
	r.dynamic(reflect.ValueOf(v))
	return maphash.Bytes(r.seed, r.text)
}

func (r *reader) number(n int) { r.text = binary.AppendUvarint(r.text, uint64(n)) }

func (r *reader) value(at unsafe.Pointer, l *layout) {
	raw := region{at, l, 1}.bytes()
	for _, s := range l.plain {
		r.text = append(r.text, raw[s.from:s.to]...)
	}
	for i := range l.links {
		r.follow(unsafe.Add(at, l.links[i].offset), &l.links[i])
	}
}

func (r *reader) follow(at unsafe.Pointer, l *link) {
	switch l.typ.Kind() {
	case reflect.String:
		s := *(*string)(at)
		r.number(len(s))
		r.text = append(r.text, s...)
	case reflect.Pointer:
		r.pointer(region{*(*unsafe.Pointer)(at), l.elem, 1})
	case reflect.Slice:
		s := *(*[]struct{})(at) // all slices have the same header
		r.number(len(s))
		r.region(region{unsafe.Pointer(unsafe.SliceData(s)), l.elem, len(s)})
	case reflect.Map:
		r.table(reflect.NewAt(l.typ, at).Elem(), l)
	case reflect.Interface:
		r.dynamic(reflect.NewAt(l.typ, at).Elem().Elem())
	}
}

// pointer reads a target once. After that, its number stands for it.
func (r *reader) pointer(target region) {
	n, known := r.visited[target]
	if known || target.at == nil {
		r.number(n)
		return
	}
	r.visited[target] = len(r.visited) + 1
	r.number(len(r.visited))
	r.region(target)
}

func (r *reader) region(g region) {
	if g.count > 0 {
		r.regions = append(r.regions, g)
	}
	for i := range uintptr(g.count) {
		r.value(unsafe.Add(g.at, i*g.layout.size), g.layout)
	}
}

// dynamic reads the value in an interface, with its type.
func (r *reader) dynamic(v reflect.Value) {
	if !v.IsValid() {
		r.number(0)
		return
	}
	l, addressable := r.layouts.of(v.Type()), reflect.New(v.Type())
	addressable.Elem().Set(v)
	r.number(l.number)
	r.value(addressable.UnsafePointer(), l)
}

// table reads a map in the order of the hashes of its keys.
func (r *reader) table(m reflect.Value, l *link) {
	if r.number(m.Len()); m.IsNil() {
		return
	}
	all := entriesOf(m, l)
	r.maps = append(r.maps, all)
	for i := range all.list {
		all.list[i].hash = r.hashApart(all.list[i].key, l.key)
	}
	slices.SortFunc(all.list, func(a, b entry) int { return cmp.Compare(a.hash, b.hash) })
	for _, e := range all.list {
		r.text = binary.LittleEndian.AppendUint64(r.text, e.hash)
		r.value(e.value, l.elem)
	}
}

// hashApart reads a value, and returns its hash instead of adding it to the text.
func (r *reader) hashApart(at unsafe.Pointer, l *layout) uint64 {
	start := len(r.text)
	r.value(at, l)
	hash := maphash.Bytes(r.seed, r.text[start:])
	r.text = r.text[:start]
	return hash
}
