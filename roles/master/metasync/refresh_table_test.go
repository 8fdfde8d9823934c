package metasync

import (
	"testing"
	"time"

	"goosefs/metastore"
)

func TestWhatAFlatListingCovers(t *testing.T) {
	in := func(mount int64, path string, age time.Duration) directory {
		return directory{path: path, age: age, mount: metastore.Mount{ID: mount, Path: "/"}, whole: true, due: true}
	}
	tasks := plan([]directory{in(1, "/t/a", time.Hour), in(1, "/t/b", time.Minute)}, true, func(string) int64 { return 0 })
	if len(tasks) != 1 || tasks[0].path != "/t" {
		t.Fatal(tasks)
	}
	for name, c := range map[string]struct {
		dir  directory
		want bool
	}{
		"its top":            {in(1, "/t", time.Minute), true},
		"below it":           {in(1, "/t/c/d", time.Hour), true},
		"beside it":          {in(1, "/t2", time.Minute), false},
		"another source":     {in(2, "/t/c", time.Minute), false},
		"a shorter interval": {in(1, "/t/c", time.Second), false},
	} {
		if got := tasks[0].covers(c.dir); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
