package hf

import "testing"

// Hub is the stand-in, for tests of a whole cluster.
type Hub struct{ h *hub }

func NewHub(t testing.TB) Hub { return Hub{newHub(t)} }

func (h Hub) URL() string                         { return h.h.URL }
func (h Hub) Put(name string, data []byte) string { return h.h.put(name, data) }
func (h Hub) Count(what string) int               { return h.h.count(what) }
