package writeback

import (
	"reflect"
	"testing"
	"time"

	"goosefs/metastore"
	"goosefs/ufs"
)

func TestMergeUnread(t *testing.T) {
	const kept, listed, touched = 1, 2, 3
	attributes := func(mode uint32, seconds int64, names ...string) ufs.Attributes {
		a := ufs.Attributes{Mode: mode, HasMode: true, ModTime: time.Unix(seconds, 0), Xattr: map[string][]byte{}}
		for _, name := range names {
			a.Xattr[name] = nil
		}
		return a
	}
	stored := ufs.Info{ModTime: time.Unix(listed, 0), Attributes: new(attributes(0o600, kept, "theirs"))}
	for name, c := range map[string]struct {
		record      metastore.Record
		inode, want ufs.Attributes
	}{
		"touch":        {metastore.Record{ModTime: touched}, attributes(0o644, touched), attributes(0o600, touched, "theirs")},
		"chmod":        {metastore.Record{HasMode: true}, attributes(0o644, listed), attributes(0o644, kept, "theirs")},
		"touch, chmod": {metastore.Record{ModTime: touched}, attributes(0o755, touched), attributes(0o755, touched, "theirs")},
		"chmod, touch": {metastore.Record{HasMode: true}, attributes(0o755, touched), attributes(0o755, touched, "theirs")},
		"setfattr":     {metastore.Record{}, attributes(0o644, listed, "ours"), attributes(0o600, kept, "ours", "theirs")},
	} {
		m := merger{inode: c.inode, unread: true, chmod: c.record.HasMode, writesTime: c.record.ModTime != 0}
		if got := m.merge(stored); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
