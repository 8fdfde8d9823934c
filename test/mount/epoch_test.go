package mount

import (
	"os"
	"testing"
	"time"

	"goosefs/test/rolestest"
)

// Reproducible archives give their files the time 0, which the journal's commands take for none. tar sets it before it closes a file.
func TestTimeZero(t *testing.T) {
	h := twoHosts(t, rolestest.Options{Masters: 1, Workers: 1})
	for _, when := range []time.Time{time.Unix(0, 0), time.Unix(0, 500), time.Unix(-86400, 0)} {
		dir, sizes := "/"+when.UTC().Format("2006.000000000"), map[string]int{"/empty": 0, "/small": 10, "/large": 2 << 20}
		check(t, os.Mkdir(h.dirs[0]+dir, 0o755))
		for name, size := range sizes {
			f, err := os.Create(h.dirs[0] + dir + name)
			check(t, err)
			_, err = f.Write(randomBytes(1, size))
			check(t, err, os.Chtimes(f.Name(), when, when), f.Close())
		}
		check(t, os.Link(h.dirs[0]+dir+"/small", h.dirs[0]+dir+"/twin"), os.Chtimes(h.dirs[0]+dir, when, when), h.flush(t.Context(), "/"))
		for _, name := range []string{"", "/empty", "/small", "/large", "/twin"} {
			for root, within := range map[string]time.Duration{h.dirs[0]: 0, h.dirs[1]: 0, h.Root: time.Millisecond} {
				info, err := os.Stat(root + dir + name)
				if check(t, err); info.ModTime().Sub(when).Abs() > within {
					t.Errorf("%s has the time %v, want %v", root+dir+name, info.ModTime(), when)
				}
			}
		}
		stored(t, h, dir+"/large", randomBytes(1, sizes["/large"]))
	}
}
