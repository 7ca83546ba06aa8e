package postgres

// recentMapSize is how many entries a recent keeps at least. It keeps twice as many at most.
const recentMapSize = 1 << 15

// recentMap is a map that evicts the entries that were least recently put. The zero value is empty.
type recentMap[K comparable, V any] struct{ young, old map[K]V }

func (r *recentMap[K, V]) get(k K) (V, bool) {
	if v, ok := r.young[k]; ok {
		return v, true
	}
	v, ok := r.old[k]
	return v, ok
}

func (r *recentMap[K, V]) put(k K, v V) {
	if r.young == nil || len(r.young) >= recentMapSize {
		r.young, r.old = map[K]V{}, r.young
	}
	r.young[k] = v
}

func (r *recentMap[K, V]) delete(k K) {
	delete(r.young, k)
	delete(r.old, k)
}

func (r *recentMap[K, V]) clear() { r.young, r.old = nil, nil }
