package client

// setKey sets a key of a map, which it makes if that is nil.
func setKey[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = make(map[K]V)
	}
	(*m)[key] = value
}
