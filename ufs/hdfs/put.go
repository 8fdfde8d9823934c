package hdfs

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// upload is a handle, taken apart. An upload is a hidden file beside its target. HDFS never gives its id to another file.
type upload struct {
	id     uint64
	hidden string // its name when it was begun
}

func (up upload) handle() string { return fmt.Sprintf("%d:%s", up.id, up.hidden) }

// path leads to the file wherever it is.
func (up upload) path() string { return fmt.Sprintf("/.reserved/.inodes/%d", up.id) }

func uploadOf(hidden string, info ufs.Info) upload {
	id, _, _ := parseVersion(info.Version)
	return upload{id: id, hidden: hidden}
}

// locate finds the hidden file of a handle: beside its target, which it follows when a folder above is renamed, or where it was
// begun. found is nil if it is gone.
func (s store) locate(name, handle string) (up upload, found *ufs.Info, err error) {
	digits, begun, _ := strings.Cut(handle, ":")
	id, err := strconv.ParseUint(digits, 10, 64)
	if _, bad := ufs.CleanName(begun); err != nil || bad != nil || !ufs.IsStaged(ufs.Base(begun)) {
		return up, nil, nil
	}
	for _, hidden := range []string{join(ufs.Parent(name), ufs.Base(begun)), begun} {
		if found, err = s.find(hidden); err != nil {
			return up, nil, err
		}
		if found != nil && uploadOf(hidden, *found).id == id {
			return upload{id: id, hidden: hidden}, found, nil
		}
	}
	return up, nil, nil
}

// write makes the hidden file of a draft anew.
func (s store) write(ctx context.Context, hidden string, content []byte) (ufs.Info, error) {
	copies, size, err := s.u.shape(s.c)
	if err != nil {
		return ufs.Info{}, err
	}
	create := func() (*hdfs.FileWriter, error) { return s.c.CreateFile(s.u.path(hidden), copies, size, 0o600) }
	file, err := create()
	if errno := s.errno(err); errno == syscall.ENOENT || errno == syscall.EEXIST || errno == syscall.EBUSY {
		if err = s.parents(hidden); err == nil {
			err = s.remove(hidden)
		}
		if err == nil {
			file, err = create()
		}
	}
	if err != nil {
		return ufs.Info{}, err
	}
	if len(content) > 0 {
		if _, err := file.Write(content); err != nil {
			file.Close() // only that ends what the library does in the background
			return ufs.Info{}, err
		}
	}
	if err := finish(ctx, file); err != nil {
		return ufs.Info{}, err
	}
	found, err := s.c.Stat(s.u.path(hidden))
	if err != nil {
		return ufs.Info{}, err
	}
	if err := unencrypted(found); err != nil { // it could not be read back
		return ufs.Info{}, cmp.Or(s.remove(hidden), err)
	}
	if found.Size() != int64(len(content)) {
		return ufs.Info{}, errLength()
	}
	return describe(ufs.Base(hidden), found)
}

// place gives a hidden file the attributes and the name of a draft.
func (s store) place(ctx context.Context, up upload, d ufs.Draft) (ufs.Info, error) {
	mode := &d.Mode
	if d.Edit {
		original, err := s.find(d.Name)
		if is(original, d.Over) {
			if err = s.imitate(up.hidden, d.Name); !d.Chmod {
				mode = nil
			}
		}
		if err != nil {
			return ufs.Info{}, err
		}
	}
	if err := s.set(up.hidden, mode, d.ModTime); err != nil {
		return ufs.Info{}, err
	}
	info, err := s.u.look(s.c, up.hidden)
	if err == nil && uploadOf(up.hidden, info) != up {
		err = &ufs.Reason{Errno: syscall.EAGAIN, Text: "another try of this write took its place", Temporary: true}
	}
	if err == nil {
		err = ufs.Proceed(ctx)
	}
	if err == nil {
		err = s.renameOver(up.hidden, ufs.Object{Name: d.Name, Version: d.Over})
	}
	if err != nil {
		return ufs.Info{}, err
	}
	info.Name = ufs.Base(d.Name)
	return info, nil
}

// holds says whether a file has exactly these bytes.
func (s store) holds(name string, found *ufs.Info, content []byte) (bool, error) {
	if found.Dir || found.Size != int64(len(content)) {
		return false, nil
	}
	file, err := s.u.open(s.c, name)
	if errno := s.errno(err); errno == syscall.EACCES || errno == syscall.ENOTSUP {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, found.Size+1))
	return bytes.Equal(data, content) && versionOf(file.Stat().Sys().(*hdfs.FileStatus)) == found.Version, err
}

// PutFile implements [ufs.Changer].
func (u *UFS) PutFile(ctx context.Context, d ufs.Draft, content []byte) (info ufs.Info, err error) {
	wrote := false
	err = u.repeat(ctx, "put", d.Name, func(s store, name string) error {
		d.Name = name
		hidden, err := ufs.StagedFor(d)
		if err != nil {
			return err
		}
		found, err := s.find(name)
		if err != nil {
			return err
		}
		if found != nil && !is(found, d.Over) {
			same, err := s.holds(name, found, content)
			if err == nil && (!same || d.Strict && !wrote) {
				err = refusal(syscall.EEXIST)
			}
			if err != nil {
				return err
			}
			info = *found
			return s.remove(hidden)
		}
		if found == nil && d.NeedsTarget() {
			return refusal(syscall.ESTALE)
		}
		wrote = true
		if info, err = s.write(ctx, hidden, content); err == nil {
			info, err = s.place(ctx, uploadOf(hidden, info), d)
		}
		return err
	})
	if err != nil {
		if wrote {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), u.config.silence)
			defer cancel()
			_ = u.Cancel(ctx, d, "") // or the caller does
		}
		return ufs.Info{}, err
	}
	return info, nil
}

// Begin implements [ufs.Changer].
func (u *UFS) Begin(ctx context.Context, d ufs.Draft) (handle string, err error) {
	err = u.repeat(ctx, "begin", d.Name, func(s store, name string) error {
		d.Name = name
		hidden, err := ufs.StagedFor(d)
		if err != nil {
			return err
		}
		info, err := s.write(ctx, hidden, nil)
		if err == nil {
			handle = uploadOf(hidden, info).handle()
		}
		return err
	})
	return handle, err
}

// Fill implements [ufs.Changer].
func (u *UFS) Fill(ctx context.Context, name, handle string) (ufs.Filler, error) {
	const op = "fill"
	name, err := u.cleanTarget(op, name)
	if err != nil {
		return nil, err
	}
	f := &filler{w: writer{u: u, name: name}}
	f.w.session, err = u.hold(ctx, op, name, func(c *hdfs.Client) error {
		up, found, err := store{u, c}.locate(name, handle)
		if err != nil {
			return err
		}
		if found == nil || found.Size > 0 {
			return refusal(syscall.ENOENT)
		}
		f.path = up.path()
		f.w.file, err = c.Append(f.path)
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

// filler is an upload being filled, for one goroutine.
type filler struct {
	w    writer
	path string
}

// Write implements io.Writer.
func (f *filler) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil // the library would begin a block
	}
	n, err := f.w.Write(p)
	return n, f.canceled(context.Background(), err)
}

// canceled turns an error into ENOENT if the file is gone: data nodes have other words for that.
func (f *filler) canceled(ctx context.Context, err error) error {
	if err == nil || ufs.Errno(err) == syscall.EBADF {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, f.w.u.config.silence)
	defer cancel()
	gone := f.w.u.change(ctx, "write", f.w.name, func(c *hdfs.Client) error {
		_, err := c.Stat(f.path)
		return err
	})
	if ufs.Errno(gone) == syscall.ENOENT {
		return gone
	}
	return err
}

// Finish implements [ufs.Filler]. The receipt is the version of the hidden file.
func (f *filler) Finish(ctx context.Context) (receipt string, err error) {
	const op = "finish"
	w := &f.w
	if w.session == nil {
		return "", w.ended(op)
	}
	if err = ctx.Err(); err == nil {
		err = w.session.do(ctx, func(c *hdfs.Client) error {
			if err := finish(ctx, w.file); err != nil {
				return err
			}
			found, err := c.Stat(f.path)
			if err != nil {
				return err
			}
			if found.Size() != w.size {
				return errLength()
			}
			receipt = string(versionOf(found.Sys().(*hdfs.FileStatus)))
			return nil
		})
	}
	if err != nil {
		f.Abort()
		return "", f.canceled(ctx, w.u.explain(ctx, op, w.name, err))
	}
	w.release()
	return receipt, nil
}

// Abort implements [ufs.Filler].
func (f *filler) Abort() {
	if f.w.session == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), f.w.u.config.silence)
	defer cancel()
	f.w.session.do(ctx, func(*hdfs.Client) error { return f.w.file.Close() })
	f.w.release()
}

// Complete implements [ufs.Changer].
func (u *UFS) Complete(ctx context.Context, d ufs.Draft, handle, receipt string) (info ufs.Info, err error) {
	err = u.repeat(ctx, "complete", d.Name, func(s store, name string) error {
		d.Name = name
		up, hidden, err := s.locate(name, handle)
		if err != nil {
			return err
		}
		target, err := s.find(name)
		switch {
		case err != nil:
		case retimed(target, ufs.Version(receipt), d.ModTime):
			info = *target
		case !retimed(hidden, ufs.Version(receipt), d.ModTime):
			err = refusal(syscall.ENOENT)
		case target != nil && !is(target, d.Over): // before its time is set back, which would make it look abandoned
			err = refusal(syscall.EEXIST)
		case target == nil && d.NeedsTarget():
			err = refusal(syscall.ESTALE)
		default:
			info, err = s.place(ctx, up, d)
		}
		return err
	})
	return info, err
}

// Landed implements [ufs.Changer]. It cannot tell the file of a PutFile.
func (u *UFS) Landed(ctx context.Context, d ufs.Draft, receipt string) (info ufs.Info, err error) {
	err = u.repeat(ctx, "stat", d.Name, func(s store, name string) error {
		found, err := s.find(name)
		if err != nil {
			return err
		}
		if !retimed(found, ufs.Version(receipt), d.ModTime) {
			return refusal(syscall.ENOENT)
		}
		info = *found
		return nil
	})
	return info, err
}

// Cancel implements [ufs.Changer].
func (u *UFS) Cancel(ctx context.Context, d ufs.Draft, handle string) error {
	return u.repeat(ctx, "cancel", d.Name, func(s store, name string) (err error) {
		d.Name = name
		var up upload
		var found *ufs.Info
		if handle != "" {
			up, found, err = s.locate(name, handle)
		} else if up.hidden, err = ufs.StagedFor(d); err == nil {
			found, err = s.find(up.hidden)
		}
		if found == nil {
			return err
		}
		return s.remove(up.hidden)
	})
}

func join(dir, element string) string {
	if dir == "" {
		return element
	}
	return dir + "/" + element
}

// shape is the number of copies and the size of blocks of a new file.
func (u *UFS) shape(c *hdfs.Client) (copies int, size int64, err error) {
	defaults, err := c.ServerDefaults()
	copies, size = defaults.Replication, defaults.BlockSize
	if u.config.replication > 0 {
		copies = u.config.replication
	}
	if u.config.blockSize > 0 {
		size = u.config.blockSize
	}
	return copies, size, err
}

// writer is a file being written, for one goroutine. Its session keeps the name node
// from giving the file to another writer.
type writer struct {
	u       *UFS
	name    string
	file    *hdfs.FileWriter
	session *session // nil when the writer has ended
	size    int64
}

// Write implements io.Writer.
func (w *writer) Write(p []byte) (n int, err error) {
	if w.session == nil {
		return 0, w.ended("write")
	}
	ctx := context.Background() // the nodes' silence ends the call
	err = w.session.do(ctx, func(*hdfs.Client) error {
		n, err = w.file.Write(p)
		return err
	})
	w.size += int64(n)
	return n, w.u.explain(ctx, "write", w.name, err)
}

func errLength() error {
	return &ufs.Reason{Errno: syscall.EIO, Text: "HDFS has another length of the file than was written", Temporary: true}
}

// finish ends the last block and the file. The name node may have to wait for a data node's report first.
func finish(ctx context.Context, file *hdfs.FileWriter) error {
	const longest = time.Second
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, longest) {
		err := file.Close()
		if !errors.Is(err, hdfs.ErrReplicating) {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (w *writer) release() {
	w.u.pool.put(w.session)
	w.session = nil
}

func (w *writer) ended(op string) error {
	return &fs.PathError{Op: op, Path: w.u.uri(w.name), Err: syscall.EBADF}
}

var _ ufs.EditChecker = (*UFS)(nil)

// imitate gives a hidden file of mode 600 the owner, group, replication, extended attributes, access control list and mode of the file that it is to
// replace. HDFS cannot write in place, so an edit is refused where that fails. No step opens the file to anybody whom the original keeps out.
func (s store) imitate(hidden, original string) error {
	from, to := s.u.path(original), s.u.path(hidden)
	want, err := s.status(from)
	if err != nil {
		return err
	}
	has, err := s.status(to)
	if err != nil {
		return err
	}
	owner, group := differing(want.GetOwner(), has.GetOwner()), differing(want.GetGroup(), has.GetGroup())
	if owner+group != "" {
		if err := s.c.Chown(to, owner, group); s.errno(err) == syscall.EACCES {
			return &ufs.Reason{Errno: syscall.EACCES, Text: "goosefs may not give a file to " + want.GetOwner() + ":" + want.GetGroup() + ", which an edit must keep"}
		} else if err != nil {
			return err
		}
	}
	if copies := want.GetBlockReplication(); copies != has.GetBlockReplication() && copies > 0 {
		if _, err := execute(s.c, "setReplication", map[string]any{"src": to, "replication": copies}); err != nil {
			return err
		}
	}
	if err := s.copyXattrs(from, to); err != nil {
		return err
	}
	mode := want.GetPermission().GetPerm() & 0o1777
	if err := s.copyList(from, to, mode); err != nil && !unsupported(err) {
		return err
	}
	return s.c.Chmod(to, fs.FileMode(mode))
}

func (s store) status(path string) (*hdfs.FileStatus, error) {
	found, err := s.c.Stat(path)
	if err != nil {
		return nil, err
	}
	return found.Sys().(*hdfs.FileStatus), nil
}

// differing returns want, or nothing if a file has that.
func differing(want, has string) string {
	if want == has {
		return ""
	}
	return want
}

// copyXattrs copies the extended attributes that HDFS shows to this user.
func (s store) copyXattrs(from, to string) error {
	all, err := s.c.ListXAttrs(from)
	if err == nil {
		all, err = s.c.GetXAttrs(from, slices.Collect(maps.Keys(all))...)
	}
	if unsupported(err) {
		return nil
	}
	for name, value := range all {
		err = cmp.Or(err, s.c.SetXAttr(to, name, value))
	}
	return err
}

// copyList gives a file exactly the access control list of another, which has a mode. So it loses what it has inherited from its folder.
func (s store) copyList(from, to string, mode uint32) error {
	reply, err := execute(s.c, "getAclStatus", map[string]any{"src": from})
	if err != nil {
		return err
	}
	get := func(m protoreflect.Message, name protoreflect.Name) protoreflect.Value {
		return m.Get(m.Descriptor().Fields().ByName(name))
	}
	request, err := message("setAcl", "Request")
	if err != nil {
		return err
	}
	list, named := request.NewField(request.Descriptor().Fields().ByName("aclSpec")).List(), get(get(reply.ProtoReflect(), "result").Message(), "entries").List()
	for i := range named.Len() {
		list.Append(protoreflect.ValueOf(proto.Clone(named.Get(i).Message().Interface()).ProtoReflect()))
	}
	// The status leaves out the entries that the mode has.
	const user, group, mask, other = 0, 1, 2, 3 // AclEntryTypeProto
	middle := uint32(group)
	if named.Len() > 0 {
		middle = mask
	}
	for kind, rights := range map[uint32]uint32{user: mode >> 6, middle: mode >> 3, other: mode} {
		entry := list.AppendMutable().Message()
		for name, value := range map[protoreflect.Name]uint32{"type": kind, "scope": 0, "permissions": rights & 7} {
			entry.Set(entry.Descriptor().Fields().ByName(name), protoreflect.ValueOfEnum(protoreflect.EnumNumber(value)))
		}
	}
	_, err = execute(s.c, "setAcl", map[string]any{"src": to, "aclSpec": list})
	return err
}

// RefusesEdits implements [ufs.EditChecker].
func (u *UFS) RefusesEdits() bool { return true }

// CheckEdit implements [ufs.EditChecker]. HDFS does not tell who is a superuser, or in a group, so it is tried on an empty hidden file.
func (u *UFS) CheckEdit(ctx context.Context, name string) error {
	return u.repeat(ctx, "edit", name, func(s store, name string) error {
		file, err := s.status(u.path(name))
		if err != nil {
			return err
		}
		dir, err := s.status(u.path(ufs.Parent(name)))
		if err != nil || file.GetOwner() == s.c.User() && file.GetGroup() == dir.GetGroup() { // as a new file would be
			return err
		}
		hidden, err := ufs.StagedFor(ufs.Draft{Name: name, Token: "check-" + rand.Text()})
		if err != nil {
			return err
		}
		defer func() { _ = s.remove(hidden) }() // or Sweep does
		if _, err := s.write(ctx, hidden, nil); err != nil {
			return err
		}
		return s.imitate(hidden, name)
	})
}

// unsupported reports whether a cluster has turned off what was asked for.
func unsupported(err error) bool {
	var remote hdfs.Error
	return errors.As(err, &remote) && strings.Contains(remote.Message(), "has been disabled")
}
