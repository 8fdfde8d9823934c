package core

import (
	"goosefs/internal/rights"
	"goosefs/metastore"
)

// RightsOf is who may use an inode.
func RightsOf(n *metastore.Inode) rights.File {
	f := rights.File{Dir: n.Dir, Mode: n.Mode, Group: n.Group}
	for _, e := range n.ACL {
		f.ACL = append(f.ACL, rights.Entry{Kind: rights.Kind(e.Kind), Name: e.Name, Rights: e.Rights})
	}
	return f
}
