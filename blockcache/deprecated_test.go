package blockcache

import "testing"

func TestDeprecatedHandouts(t *testing.T) {
	c := mustOpen(t, one(t.TempDir(), 64*mib))
	info := FileInfo{ID: 1, Length: 2 * mib, BlockSize: mib}
	f := mustAcquire(t, c, info)
	put(t, f, mib, mib)
	if _, err := c.Handout(info.ID); err != ErrPartial {
		t.Errorf("half a file: %v", err)
	}
	ready, part, lent, err := f.HandoutPart(mib+5, 100, Lent(0))
	if err != nil || ready != 100 {
		t.Fatalf("%d bytes are ready, %v", ready, err)
	}
	defer part.Close()
	wantPartBytes(t, part, info, mib+5, 100)
	if _, again, _, err := f.HandoutPart(mib, 100, lent); again != nil || err != nil {
		t.Errorf("the holder of a descriptor gets %v, %v", again, err)
	}
	put(t, f, 0, mib)
	whole, err := c.Handout(info.ID)
	if err != nil {
		t.Fatal(err)
	}
	defer whole.Close()
	wantBytes(t, whole, info)
}

func TestDeprecatedLimitOfHandouts(t *testing.T) {
	for _, c := range []struct{ old, now, want int }{{0, 0, defaultSharedFiles}, {2, 0, 2}, {2, 3, 3}} {
		o := one(t.TempDir(), mib)
		o.Handouts, o.SharedFiles = c.old, c.now
		if o, err := o.withDefaults(); err != nil || o.SharedFiles != c.want {
			t.Errorf("%+v: %d, %v", c, o.SharedFiles, err)
		}
	}
}
