package metasync

import (
	"testing"
	"time"

	"goosefs/metastore"
)

func TestHasAllNames(t *testing.T) {
	loaded := metastore.Inode{Dir: true, Persistence: metastore.Persisted, ChildrenLoaded: true}
	unloaded, omitting := loaded, loaded
	unloaded.ChildrenLoaded, omitting.Xattr = false, map[string][]byte{omittedXattr: []byte("1 entry is not shown")}
	for what, c := range map[string]struct {
		inode *metastore.Inode
		mount int64
		max   MaxAge
		want  bool
	}{
		"refreshed":         {&loaded, 1, MaxAge(time.Minute), true},
		"never compared":    {&loaded, 1, AnyAge, true},
		"only in the cache": {&metastore.Inode{Dir: true}, 1, AnyAge, true},
		"without a source":  {&unloaded, 0, 0, true},
		"consistent":        {&loaded, 1, 0, false},
		"a short interval":  {&loaded, 1, MaxAge(time.Second), false},
		"listed as known":   {&loaded, 1, CachedOnly, false},
		"not loaded":        {&unloaded, 1, AnyAge, false},
		"omitted entries":   {&omitting, 1, AnyAge, false},
		"a file":            {&metastore.Inode{}, 1, AnyAge, false},
		"nothing":           {nil, 1, AnyAge, false},
	} {
		if got := hasAllNames(metastore.Resolution{Inode: c.inode, Mount: metastore.Mount{ID: c.mount}}, c.max); got != c.want {
			t.Errorf("%s: %t", what, got)
		}
	}
}
