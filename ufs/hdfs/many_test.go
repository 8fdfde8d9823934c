package hdfs

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"
)

// A directory of several of the name node's pages is listed whole. GOOSEFS_TEST_NAMES=1000000 asks for a million names.
func TestManyNames(t *testing.T) {
	names, err := strconv.Atoi(cmp.Or(os.Getenv("GOOSEFS_TEST_NAMES"), "2500"))
	must(t, err)
	c := start(t)
	path, given := c.folder(t)
	c.do(t, "many", path, fmt.Sprint(names))
	listed, began := 0, time.Now()
	for info, err := range mount(t, "hdfs://pair"+path, given).List(t.Context(), "") {
		if want := fmt.Sprintf("%08d", listed); err != nil || info.Name != want {
			t.Fatalf("%q, %v; want %q", info.Name, err, want)
		}
		listed++
	}
	if listed != names {
		t.Errorf("%d names of %d", listed, names)
	}
	t.Logf("%d names in %.1f s", listed, time.Since(began).Seconds())
}
