package master

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"

	"goosefs/internal/wire/pb"
	"goosefs/metastore"
	"goosefs/roles/master/core"
)

// setXattrs has a SetAttribute change extended attributes, if its options name any. Those that mean something to masters are theirs.
func setXattrs(set *metastore.SetAttribute, o *pb.SetAttributePOptions) error {
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(o.GetSetXattr())), o.GetRemoveXattr()) {
		switch {
		case name == core.SettingsXattr, name == metastore.InnerWriteType, name == core.InnerReadType, strings.HasPrefix(name, "goosefs."):
			return &metastore.Error{
				Text: fmt.Sprintf("The attribute %q of %s has a meaning to the masters, and is not set like others", name, set.Path),
				Err:  metastore.PathError("setattribute", set.Path, syscall.EPERM),
			}
		}
	}
	if len(o.GetSetXattr()) > 0 {
		set.SetXattr = maps.Clone(o.GetSetXattr())
	}
	set.RemoveXattr = slices.Clone(o.GetRemoveXattr())
	return nil
}
