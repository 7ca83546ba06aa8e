package memo

import (
	"bytes"
	"reflect"
	"slices"
	"unsafe"
)

// region is a number of values in a row: the target of a pointer, or the elements of a slice.
type region struct {
	at     unsafe.Pointer
	layout *layout
	count  int
}

func (g region) bytes() []byte { return unsafe.Slice((*byte)(g.at), uintptr(g.count)*g.layout.size) }

func (g region) slice() reflect.Value { return reflect.SliceAt(g.layout.typ, g.at, g.count) }

// backup is the former contents of a region.
type backup struct{ of, copy region }

func backUp(g region) *backup {
	values := g.slice()
	copied := reflect.MakeSlice(values.Type(), g.count, g.count)
	reflect.Copy(copied, values)
	return &backup{of: g, copy: region{copied.UnsafePointer(), g.layout, g.count}}
}

func (b *backup) isCurrent() bool { return bytes.Equal(b.of.bytes(), b.copy.bytes()) }

// entries is the former contents of a map.
type entries struct {
	of   reflect.Value
	link *link
	list []entry
}

type entry struct {
	key, value unsafe.Pointer
	hash       uint64 // of the key
}

func entriesOf(m reflect.Value, l *link) entries {
	all := entries{of: reflect.ValueOf(m.Interface()), link: l, list: make([]entry, 0, m.Len())}
	for it := m.MapRange(); it.Next(); {
		key, value := reflect.New(l.key.typ), reflect.New(l.elem.typ)
		key.Elem().SetIterKey(it)
		value.Elem().SetIterValue(it)
		all.list = append(all.list, entry{key: key.UnsafePointer(), value: value.UnsafePointer()})
	}
	return all
}

func (all entries) restore() {
	all.of.Clear()
	for _, e := range all.list {
		all.of.SetMapIndex(reflect.NewAt(all.link.key.typ, e.key).Elem(), reflect.NewAt(all.link.elem.typ, e.value).Elem())
	}
}

// image is the memory of a program in one state.
type image struct {
	backups []*backup
	maps    []entries
}

// imageOf copies what r has just read. It shares the backups of earlier that are still current.
func imageOf(r *reader, earlier image) image {
	im := image{backups: make([]*backup, len(r.regions)), maps: slices.Clone(r.maps)}
	for _, b := range earlier.backups {
		if i := slices.Index(r.regions, b.of); i >= 0 && b.isCurrent() {
			im.backups[i] = b
		}
	}
	for i, g := range r.regions {
		if im.backups[i] == nil {
			im.backups[i] = backUp(g)
		}
	}
	return im
}

// restore writes the image back to where it was taken from.
func (im image) restore() {
	for _, b := range im.backups {
		if !b.isCurrent() {
			reflect.Copy(b.of.slice(), b.copy.slice())
		}
	}
	for _, m := range im.maps {
		m.restore()
	}
}
