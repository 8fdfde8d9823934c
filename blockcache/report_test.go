package blockcache

import "testing"

// What is kept does not give way, also after a restart, until it is let go or dropped.
func TestEvictableBytes(t *testing.T) {
	o, _ := memoryOnly(t, 16*mib)
	c := mustOpen(t, o)
	wantFixed := func(want int64) {
		t.Helper()
		if u := c.Usage()[0]; u.Used-u.Evictable != want {
			t.Errorf("%d of %d bytes are evictable; %d should not be", u.Evictable, u.Used, want)
		}
	}
	for id, kept := range map[int64]bool{1: true, 2: true, 3: false} {
		w, err := c.Create(id, 0, kept)
		if err == nil {
			_, err = w.Write(make([]byte, id*mib))
		}
		if err != nil || w.Commit() != nil {
			t.Fatal(id, err)
		}
	}
	wantFixed(3 * mib)
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	c = mustOpen(t, o)
	wantFixed(3 * mib)
	c.LetGo(1)
	wantFixed(2 * mib)
	c.Drop(1)
	c.Drop(2)
	wantFixed(0)
}
