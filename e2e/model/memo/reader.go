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
	r.text = r.text[:0]
	r.regions = r.regions[:0]
	r.maps = r.maps[:0]
	clear(r.visited)
	r.readInterface(reflect.ValueOf(v))
	return maphash.Bytes(r.seed, r.text)
}

func (r *reader) writeNumber(n int) { r.text = binary.AppendUvarint(r.text, uint64(n)) }

func (r *reader) readValue(at unsafe.Pointer, l *layout) {
	raw := region{at, l, 1}.bytes()
	for _, s := range l.plain {
		r.text = append(r.text, raw[s.from:s.to]...)
	}
	for i := range l.links {
		r.followLink(unsafe.Add(at, l.links[i].offset), &l.links[i])
	}
}

func (r *reader) followLink(at unsafe.Pointer, l *link) {
	switch l.typ.Kind() {
	case reflect.String:
		s := *(*string)(at)
		r.writeNumber(len(s))
		r.text = append(r.text, s...)
	case reflect.Pointer:
		r.readPointer(region{*(*unsafe.Pointer)(at), l.elem, 1})
	case reflect.Slice:
		s := *(*[]struct{})(at) // all slices have the same header
		r.writeNumber(len(s))
		r.readRegion(region{unsafe.Pointer(unsafe.SliceData(s)), l.elem, len(s)})
	case reflect.Map:
		r.readMap(reflect.NewAt(l.typ, at).Elem(), l)
	case reflect.Interface:
		r.readInterface(reflect.NewAt(l.typ, at).Elem().Elem())
	}
}

// readPointer reads a target once. After that, its number stands for it.
func (r *reader) readPointer(target region) {
	n, known := r.visited[target]
	if known || target.at == nil {
		r.writeNumber(n)
		return
	}
	r.visited[target] = len(r.visited) + 1
	r.writeNumber(len(r.visited))
	r.readRegion(target)
}

func (r *reader) readRegion(g region) {
	if g.count > 0 {
		r.regions = append(r.regions, g)
	}
	for i := range uintptr(g.count) {
		r.readValue(unsafe.Add(g.at, i*g.layout.size), g.layout)
	}
}

// readInterface reads the value in an interface, with its type.
func (r *reader) readInterface(v reflect.Value) {
	if !v.IsValid() {
		r.writeNumber(0)
		return
	}
	l, addressable := r.layouts.layoutOf(v.Type()), reflect.New(v.Type())
	addressable.Elem().Set(v)
	r.writeNumber(l.number)
	r.readValue(addressable.UnsafePointer(), l)
}

// readMap reads a map in the order of the hashes of its keys.
func (r *reader) readMap(m reflect.Value, l *link) {
	r.writeNumber(m.Len())
	if m.IsNil() {
		return
	}
	all := entriesOf(m, l)
	r.maps = append(r.maps, all)
	for i := range all.list {
		all.list[i].hash = r.hashValue(all.list[i].key, l.key)
	}
	slices.SortFunc(all.list, func(a, b entry) int { return cmp.Compare(a.hash, b.hash) })
	for _, e := range all.list {
		r.text = binary.LittleEndian.AppendUint64(r.text, e.hash)
		r.readValue(e.value, l.elem)
	}
}

// hashValue reads a value, and returns its hash instead of adding it to the text.
func (r *reader) hashValue(at unsafe.Pointer, l *layout) uint64 {
	start := len(r.text)
	r.readValue(at, l)
	hash := maphash.Bytes(r.seed, r.text[start:])
	r.text = r.text[:start]
	return hash
}
