package fuse

import (
	"math"
	"sync"
)

// lockedMap is a map that is safe for concurrent use. The zero value is empty. A missing key has the zero value.
type lockedMap[K comparable, V any] struct {
	mu     sync.RWMutex
	values map[K]V
}

func (m *lockedMap[K, V]) of(key K) V {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.values[key]
}

func (m *lockedMap[K, V]) set(key K, value V) { m.setBounded(key, value, math.MaxInt) }

func (m *lockedMap[K, V]) setBounded(key K, value V, limit int) {
	m.changeBounded(key, limit, func(v *V) { *v = value })
}

// change updates a value under the lock, and returns the result.
func (m *lockedMap[K, V]) change(key K, do func(*V)) V { return m.changeBounded(key, math.MaxInt, do) }

// changeBounded is change that first empties a map with limit keys or more.
func (m *lockedMap[K, V]) changeBounded(key K, limit int, do func(*V)) V {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.values) >= limit {
		m.values = nil
	}
	value := m.values[key]
	do(&value)
	setKey(&m.values, key, value)
	return value
}

// drop removes a key, and returns its value.
func (m *lockedMap[K, V]) drop(key K) V {
	m.mu.Lock()
	defer m.mu.Unlock()
	value := m.values[key]
	delete(m.values, key)
	return value
}

// lockedCounts is a lockedMap that has no key whose count is 0.
type lockedCounts[K comparable] struct{ lockedMap[K, int] }

func (c *lockedCounts[K]) add(key K, more int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	setKey(&c.values, key, c.values[key]+more)
	if c.values[key] == 0 {
		delete(c.values, key)
	}
}

// setKey sets a key of a map, which it makes if that is nil.
func setKey[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}
