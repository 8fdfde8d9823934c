package mem

import (
	"context"
	"testing"

	"goosefs/ufs"
)

// contested is a source in which another program writes a name right after each of the first two looks at it.
type contested struct {
	*UFS
	whole int64
	looks int
}

func (c *contested) PartSize() int64 { return c.whole }

func (c *contested) Stat(ctx context.Context, name string) (ufs.Info, error) {
	if c.looks++; c.looks <= 2 {
		defer c.Put(name, []byte("theirs"))
	}
	return c.UFS.Stat(ctx, name)
}

func TestCreateReplacesWhatCameMeanwhile(t *testing.T) {
	for _, whole := range []int64{0, 2, 100} {
		u := &contested{UFS: New(), whole: whole}
		w, err := ufs.Create(t.Context(), u, "f", 0o644)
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
