package master

import (
	"bytes"
	"context"
	"slices"
	"syscall"

	"goosefs/internal/wire/clusterpb"
	"goosefs/metastore"
	"goosefs/roles/master/sessions"
)

// droppedWrites compares the mounts' reports of dropped writes with the namespace. That happens only when somebody asks, so no change of
// the namespace pays for it. Package dropped has the whole mechanism.
type droppedWrites struct {
	table *sessions.Table
	store *metastore.Store
}

// at returns the reports at and below a path, with the paths that their files have now. It ends those that are obsolete.
func (d droppedWrites) at(ctx context.Context, dir string, q *clusterpb.DroppedQuery) (found []*clusterpb.DroppedWrite, err error) {
	var obsolete []uint64
	for _, w := range d.table.Drops(ctx, q) {
		path, err := d.pathOf(w)
		switch {
		case err != nil:
			return nil, err
		case path == "":
			obsolete = append(obsolete, w.GetId())
		case metastore.PathWithin(path, dir):
			w.Path = []byte(path)
			found = append(found, w)
		}
	}
	d.table.EndDrops(obsolete)
	return found, nil
}

// pathOf returns where the file of a report is. It is empty if the file has been removed or written anew.
func (d droppedWrites) pathOf(w *clusterpb.DroppedWrite) (string, error) {
	if w.GetNumber() == 0 {
		r, err := d.store.Resolve(string(w.GetPath()))
		if err == nil && r.Inode != nil && r.Inode.Length > 0 {
			return "", nil
		}
		return string(w.GetPath()), nil
	}
	f, err := d.store.File(w.GetNumber())
	switch {
	case metastore.ErrnoOf(err) == syscall.ENOENT:
		return "", nil
	case err != nil:
		return "", err
	case f.Gone || max(f.Emptied, f.Rewritten) > w.GetRevision():
		return "", nil
	}
	return f.Path, nil
}

// list is at with one entry for each file. Without named it leaves out paths, and the reasons, which may have paths.
func (d droppedWrites) list(ctx context.Context, dir string, q *clusterpb.DroppedQuery, named bool) ([]*clusterpb.DroppedWrite, error) {
	reports, err := d.at(ctx, dir, q)
	files := sumByPath(reports)
	if !named {
		for _, f := range files {
			f.Path, f.Reason = nil, ""
		}
	}
	return files, err
}

// sumByPath adds up the reports of each file, and keeps the latest reason.
func sumByPath(reports []*clusterpb.DroppedWrite) (files []*clusterpb.DroppedWrite) {
	slices.SortStableFunc(reports, func(a, b *clusterpb.DroppedWrite) int { return bytes.Compare(a.GetPath(), b.GetPath()) })
	for i, w := range reports {
		if i == 0 || !bytes.Equal(w.GetPath(), reports[i-1].GetPath()) {
			files = append(files, &clusterpb.DroppedWrite{Path: w.GetPath()})
		}
		last := files[len(files)-1]
		last.Bytes, last.Reason = last.Bytes+w.GetBytes(), w.GetReason()
	}
	return files
}

// mostAcknowledged is how many changes and files a reply names.
const mostAcknowledged = 100

// acknowledge ends the reports at and below a path, and adds their files to a reply. It returns when the mounts know.
func (d droppedWrites) acknowledge(ctx context.Context, dir string, reply *clusterpb.ResolveReply) error {
	reports, err := d.at(ctx, dir, nil)
	if err != nil {
		return err
	}
	var ids []uint64
	for _, w := range reports {
		ids = append(ids, w.GetId())
	}
	d.table.Await(ctx, "", d.table.EndDrops(ids))
	for _, f := range sumByPath(reports) {
		reply.Count++
		if reply.Count <= mostAcknowledged {
			path := string(bytes.ToValidUTF8(f.GetPath(), []byte("?")))
			reply.Changes = append(reply.Changes, &clusterpb.LoggedChange{Kind: "write", Path: path, Bytes: f.GetBytes(), Parked: "dropped", Reason: f.GetReason()})
		}
	}
	return nil
}
