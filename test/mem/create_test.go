package mem

import (
	"context"
	"testing"

	"goosefs/ufs"
)

// Another program writes the name right after each of the first two looks at it.
func TestCreateReplacesWhatCameMeanwhile(t *testing.T) {
	for _, whole := range []int{0, 2, 100} {
		u, looks := New(), 0
		w, err := ufs.CreateSource{Changer: u, Whole: whole, Stat: func(ctx context.Context, name string) (ufs.Info, error) {
			if looks++; looks <= 2 {
				defer u.Put(name, []byte("theirs"))
			}
			return u.Stat(ctx, name)
		}}.Create(t.Context(), "f", 0o644)
		for _, text := range []string{"ou", "rs"} {
			if err == nil {
				_, err = w.Write([]byte(text))
			}
		}
		if err == nil {
			_, err = w.Commit(t.Context())
		}
		if got := string(u.mu.nodes["f"].data); err != nil || got != "ours" || u.Uploads() != 0 {
			t.Errorf("%d bytes in memory: %q, %d uploads, %v", whole, got, u.Uploads(), err)
		}
	}
}
