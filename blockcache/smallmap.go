package blockcache

import (
	"iter"
	"maps"
)

// FORMERLY Package smallmap has a map that allocates nothing for its first entry.
//
// Go's map takes two objects and room for eight entries. Caches hold millions of files that have one block each, so such maps would be
// a third of their memory, and of the garbage collector's work.

// smallMap is used like a Go map. The zero value is empty. After a copy, only one of the two may be used; see [smallMap.Clone].
type smallMap[K comparable, V any] struct {
	key   K
	value V
	used  bool // key and value are an entry
	rest  map[K]V
}

// Get returns the value of a key, or the zero value.
func (m smallMap[K, V]) Get(key K) V {
	if m.used && m.key == key {
		return m.value
	}
	return m.rest[key]
}

// Set adds an entry, or replaces its value.
func (m *smallMap[K, V]) Set(key K, value V) {
	_, inRest := m.rest[key]
	switch {
	case !inRest && (!m.used || m.key == key):
		m.key, m.value, m.used = key, value, true
	case m.rest == nil:
		m.rest = map[K]V{key: value}
	default:
		m.rest[key] = value
	}
}

// Delete removes the entry of a key, if there is one.
func (m *smallMap[K, V]) Delete(key K) {
	if m.used && m.key == key {
		*m = smallMap[K, V]{rest: m.rest}
		return
	}
	delete(m.rest, key)
}

// Len returns the number of entries.
func (m smallMap[K, V]) Len() int {
	if m.used {
		return 1 + len(m.rest)
	}
	return len(m.rest)
}

// All yields the entries in no particular order. Entries may be deleted meanwhile.
func (m smallMap[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.used && !yield(m.key, m.value) {
			return
		}
		for key, value := range m.rest {
			if !yield(key, value) {
				return
			}
		}
	}
}

// Clone returns a shallow copy.
func (m smallMap[K, V]) Clone() smallMap[K, V] {
	m.rest = maps.Clone(m.rest)
	return m
}
