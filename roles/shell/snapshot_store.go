package shell

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"slices"
	"syscall"

	"goosefs/internal/client"
	"goosefs/ufs/frozen"
)

func snapshotStoreVerb() verb {
	return verb{
		name: "store", args: "<name>",
		summary:  "write the list of a snapshot into its source, for other hosts and clusters",
		about:    "The list is the file " + frozen.ListName("<name>") + " in the snapshot's directory. It never replaces another one.",
		examples: []string{"goosefs snapshot store v3"},
		min:      1, max: 1,
		run: withSnapshot(storeList),
	}
}

func storeList(ctx context.Context, s *session, c clientCluster, one snapshot) error {
	list, err := c.SnapshotList(ctx, one.Name)
	if err != nil {
		return err
	}
	at := join(one.Tree, frozen.OldListPath(one.Name))
	id, err := storedID(ctx, c, at)
	if isNotExist(err) {
		at = join(one.Tree, frozen.ListName(one.Name))
		id, err = storedID(ctx, c, at)
	}
	if isNotExist(err) {
		err = writeList(ctx, c, one, at, list)
	} else if err == nil && id != listID(bytes.NewReader(list)) {
		err = faultf("store", at, syscall.EEXIST, "%s is another list. Choose another name, or first remove that file", at)
	}
	if err == nil {
		_, err = s.drain(ctx, c, at, s.env.failingFor)
	}
	if err != nil {
		return err
	}
	return s.sayf("Stored its list as %s\n", s.name(at))
}

func writeList(ctx context.Context, c clientCluster, one snapshot, at string, list []byte) error {
	mode, group, err := listReaders(ctx, c, one)
	if err == nil { // the directory may have been removed
		err = c.Mkdir(ctx, one.Tree, client.MkdirOptions{Recursive: true, AllowExists: true})
	}
	if err != nil {
		return err
	}
	o, forGroup := client.CreateOptions{Type: client.AsyncThrough, Mode: mode}, mode == 0o640
	if forGroup {
		o.Mode = 0o600
	}
	err = writeWhole(ctx, c, at, o, false, func(to newFile) error {
		_, err := to.Write(list)
		return err
	})
	if err == nil && forGroup {
		if err = c.SetAttributes(ctx, at, client.Attributes{Group: &group, Mode: &mode}); errors.Is(err, fs.ErrPermission) {
			return nil // the user is not in that group
		}
	}
	return err
}

// listReaders returns the mode and group that let those read a list who can read all that it names. So they can still copy the whole tree.
func listReaders(ctx context.Context, c cluster, one snapshot) (mode uint32, group string, err error) {
	root, err := c.Stat(ctx, one.At, client.StatOptions{})
	if err != nil {
		return 0, "", err
	}
	mode = 0o644
	restrict := func(i client.Info) {
		need := uint32(4)
		if i.Dir {
			need = 5
		}
		lacks := func(bits uint32) bool {
			barred := i.Path == one.At && one.Instant.IsZero() && bits&1 == 0 // and so from the list, which is in that directory
			return bits&need != need && !barred
		}
		switch {
		case lacks(i.Mode >> 3), slices.ContainsFunc(i.ACL, func(e client.ACLEntry) bool { return e.Kind != client.ACLOther && lacks(e.Rights) }),
			lacks(i.Mode) && i.Group != root.Group:
			mode = 0o600
		case lacks(i.Mode):
			mode &= 0o640
		}
	}
	restrict(root)
	err = visit(ctx, c, one.At, client.StatOptions{}, restrict)
	return mode, root.Group, err
}

// storedID returns the [listID] of the file at a path.
func storedID(ctx context.Context, c cluster, p string) (id string, err error) {
	if _, err := c.Stat(ctx, p, client.StatOptions{Sync: true}); err != nil {
		return "", err
	}
	var list bytes.Buffer
	err = withFile(ctx, c, p, func(from file) error { return copyRange(ctx, &list, from, 0, from.Info().Length, 1<<20) })
	return listID(&list), err
}

// listID returns the id of a list's snapshot; it is empty for what is no list, or a damaged one.
func listID(list io.Reader) string {
	var of frozen.Snapshot
	lines, err := gzip.NewReader(list)
	if err != nil || json.NewDecoder(lines).Decode(&of) != nil {
		return ""
	}
	if _, err := io.Copy(io.Discard, lines); err != nil {
		return ""
	}
	return of.ID
}
