package metastore

// Edit tells a later version of a stored file from another file that takes its name. A folder or HDFS has more of a file than the namespace
// knows: an owner, an access control list, other names. An edit must keep those, and a new file must not get them.
//
// A put has it, and so has the inode until there is a put. In a bucket those are tags, metadata and the ACL.
// An object has no other names, and a put can take those from another key. So the edits of objects merge like any put.
type Edit uint8

// The kinds. They are stored: do not reorder.
const (
	NoEdit         Edit = iota
	EditBytes           // the stored file keeps its mode, which may have changed there, or be shown with fewer rights
	EditMode            // it gets the mode of the namespace, too
	EditObject          // as EditBytes, in a bucket
	EditObjectMode      // as EditMode, in a bucket
)

// SetsMode reports whether a program has changed the mode, too.
func (e Edit) SetsMode() bool { return e == EditMode || e == EditObjectMode }

func (e Edit) ofFile() bool { return e == EditBytes || e == EditMode }

// editOf is the Edit of the version that follows that of an inode.
func (t *tree) editOf(old *Inode) Edit {
	switch {
	case t.s.mu.state.format < editFormat:
		return NoEdit
	case t.isStored(old) && t.header.Store&CopiesToMove != 0:
		return max(EditObject, old.Edit) // a chmod does not show in a pending put
	case t.isStored(old):
		return EditBytes
	}
	return old.Edit
}

// then is the Edit of a put that stands for two.
func (e Edit) then(later Edit) Edit {
	if e == NoEdit || later == NoEdit {
		return NoEdit
	}
	if !e.ofFile() && later == EditMode {
		return EditObjectMode
	}
	return max(e, later)
}

// mustEdit reports whether a put has to arrive even if its file is renamed, replaced or removed next: the file may have other names.
func (r *Record) mustEdit() bool { return r.Edit.ofFile() && r.Park == NotParked }
