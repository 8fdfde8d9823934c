package file

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"

	"golang.org/x/sys/unix"
)

// upload is a handle, taken apart. An upload is a hidden file beside its target. Until it is filled it holds the proof: the numbers
// of inodes come back too soon to tell it from the upload of a later try.
type upload struct {
	proof  string
	inode  uint64
	hidden string // its name when it was begun
}

func (up upload) handle() string {
	return fmt.Sprintf("%s:%d:%s", up.proof, up.inode, ufs.EscapeText(up.hidden))
}

func parseUpload(handle string) (up upload, err error) {
	if parts := strings.SplitN(handle, ":", 3); len(parts) == 3 && ufs.IsStaged(ufs.Base(parts[2])) {
		up.proof, up.hidden = parts[0], ufs.Unescape(parts[2])
		if up.inode, err = strconv.ParseUint(parts[1], 10, 64); err == nil {
			return up, nil
		}
	}
	return up, &ufs.Reason{Errno: syscall.ENOENT, Text: "not an upload of a folder"}
}

func inode(info fs.FileInfo) uint64 { return info.Sys().(*syscall.Stat_t).Ino }

// locate finds the hidden file of an upload: beside its target, which it follows when a folder above is renamed, or where it was begun.
func (u *UFS) locate(root *tree, name string, up upload) (string, fs.FileInfo, error) {
	for _, hidden := range []string{path.Join(ufs.Parent(name), ufs.Base(up.hidden)), up.hidden} {
		found, err := look(root, hidden)
		if err != nil {
			return "", nil, err
		}
		if found != nil && found.Mode().IsRegular() && (u.inventsInodes || inode(found) == up.inode) {
			return hidden, found, nil
		}
	}
	return "", nil, syscall.ENOENT
}

// Begin implements [ufs.Changer].
func (u *UFS) Begin(ctx context.Context, d ufs.Draft) (handle string, err error) {
	err = u.change(ctx, "begin", d.Name, func(root *tree, name string) (err error) {
		d.Name = name
		up := upload{proof: rand.Text()}
		if up.hidden, err = ufs.StagedFor(d); err != nil {
			return err
		}
		if err := makeRoom(root, up.hidden); err != nil {
			return err
		}
		f, err := root.OpenFile(up.hidden, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err == nil {
			_, err = f.WriteString(up.proof)
		}
		if err == nil {
			err = f.Close()
		}
		if err != nil {
			_ = discard(root, up.hidden) // or Cancel does
			return err
		}
		up.inode = inode(info)
		handle = up.handle()
		return nil
	})
	return handle, err
}

// Fill implements [ufs.Changer].
func (u *UFS) Fill(ctx context.Context, name, handle string) (filling ufs.Filler, err error) {
	err = u.change(ctx, "fill", name, func(root *tree, name string) error {
		up, err := parseUpload(handle)
		if err != nil {
			return err
		}
		// Not looked for first: opening makes NFS ask its server.
		f, err := root.OpenFile(path.Join(ufs.Parent(name), ufs.Base(up.hidden)), os.O_RDWR, 0)
		if ufs.Errno(err) == syscall.ENOENT {
			f, err = root.OpenFile(up.hidden, os.O_RDWR, 0)
		}
		if err != nil {
			return err
		}
		if err := claim(f, up.proof); err != nil {
			f.Close()
			return err
		}
		filling = &filler{u: u, name: name, file: f, seek: unix.Seek, copyRange: unix.CopyFileRange}
		return nil
	})
	return filling, err
}

// claim empties a hidden file that holds a proof. ENOENT says that it is another upload.
func claim(f *os.File, proof string) error {
	found := make([]byte, len(proof)+1)
	n, err := f.ReadAt(found, 0)
	if err != nil && err != io.EOF {
		return err
	}
	if proof == "" || string(found[:n]) != proof {
		return syscall.ENOENT
	}
	return f.Truncate(0)
}

// filler is an upload being filled, for one goroutine.
type filler struct {
	u    *UFS
	name string
	file *os.File
	gone error // the upload was canceled, which Splice has found and Finish says

	// The calls that not every file system has.
	seek      func(fd int, off int64, whence int) (int64, error)
	copyRange func(from int, fromOff *int64, to int, toOff *int64, n, flags int) (int, error)
}

// Write implements io.Writer.
func (f *filler) Write(p []byte) (int, error) {
	n, err := f.file.Write(p)
	return n, f.explain("write", err)
}

// Finish implements [ufs.Filler]. The receipt is the version of the hidden file.
func (f *filler) Finish(ctx context.Context) (string, error) {
	const op = "finish"
	defer f.Abort()
	if err := ctx.Err(); err != nil {
		return "", ufs.Ended(op, f.u.path(f.name), err)
	}
	if f.gone != nil {
		return "", f.gone
	}
	if err := f.file.Sync(); err != nil {
		return "", f.explain(op, err)
	}
	info, err := f.file.Stat()
	if err == nil && names(info) == 0 {
		err = syscall.ENOENT
	}
	if err != nil {
		return "", f.explain(op, err)
	}
	return string(versionOf(info)), nil
}

// Abort implements [ufs.Filler].
func (f *filler) Abort() { f.file.Close() }

func (f *filler) explain(op string, err error) error {
	if ufs.Errno(err) == syscall.ESTALE { // NFS: another host has removed the file
		err = syscall.ENOENT
	}
	return f.u.explain(op, f.name, err)
}

// Complete implements [ufs.Changer].
func (u *UFS) Complete(ctx context.Context, d ufs.Draft, handle, receipt string) (info ufs.Info, err error) {
	err = u.change(ctx, "complete", d.Name, func(root *tree, name string) error {
		d.Name = name
		if hidden, err := ufs.StagedFor(d); err == nil && d.Edit && overwrites(root, hidden) {
			if info, err = u.landed(ctx, root, d, receipt); ufs.Errno(err) != syscall.ENOENT {
				return err
			}
		}
		up, err := parseUpload(handle)
		if err != nil {
			return err
		}
		hidden, found, err := u.locate(root, name, up)
		var f *os.File
		if err == nil {
			f, found, err = reopen(root, hidden, found)
		}
		if f != nil {
			defer f.Close()
		}
		if err != nil && ufs.Errno(err) != syscall.ENOENT {
			return err
		}
		if err != nil || !u.retimed(versionOf(found), ufs.Version(receipt), d.ModTime) {
			u.removeReplaced(root, path.Join(ufs.Parent(name), ufs.Base(up.hidden)), d.Over)
			info, err = u.landed(ctx, root, d, receipt)
			return err
		}
		if err := makeDirs(root, ufs.Parent(name), 0o755); err != nil {
			return err
		}
		if there, err := look(root, name); err == nil && there != nil && !u.is(root, name, there, d.Over) {
			return syscall.EEXIST // before its time is set back, which would make it look abandoned
		}
		if f != nil && !d.Edit {
			if err := u.dress(root, f, hidden, found, d); err != nil {
				return err
			}
		}
		if err := touch(root, hidden, d.ModTime); err != nil {
			return err
		}
		info, err = u.place(ctx, root, hidden, found, d)
		return err
	})
	return info, err
}

// reopen opens and describes a file that another host may have written: opening it makes NFS ask its server.
func reopen(root *tree, name string, found fs.FileInfo) (*os.File, fs.FileInfo, error) {
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if ufs.Errno(err) == syscall.EACCES {
		return nil, found, nil // an earlier try has set its permissions
	} else if err != nil {
		return nil, nil, err
	}
	found, err = f.Stat()
	return f, found, err
}

// removeReplaced removes the version that an exchange has put under a hidden name, if its process died then.
func (u *UFS) removeReplaced(root *tree, hidden string, over ufs.Version) {
	if found, _ := look(root, hidden); found != nil && u.is(root, hidden, found, over) {
		_ = discard(root, hidden) // or Sweep does
	}
}

// Landed implements [ufs.Changer]. It cannot tell the file of a PutFile.
func (u *UFS) Landed(ctx context.Context, d ufs.Draft, receipt string) (info ufs.Info, err error) {
	err = u.change(ctx, "stat", d.Name, func(root *tree, name string) (err error) {
		d.Name = name
		info, err = u.landed(ctx, root, d, receipt)
		return err
	})
	return info, err
}

// landed also does what the process that placed the file may not have lived to do.
func (u *UFS) landed(ctx context.Context, root *tree, d ufs.Draft, receipt string) (ufs.Info, error) {
	found, err := look(root, d.Name)
	if err != nil {
		return ufs.Info{}, err
	}
	if found != nil && d.Edit {
		_, found = u.follow(root, d.Name, found)
	}
	if found == nil || !found.Mode().IsRegular() || !u.retimed(versionOf(found), ufs.Version(receipt), d.ModTime) ||
		u.equal(versionOf(found), d.Over) { // without inodes, the old file may look like the new one
		return u.resume(ctx, root, found, d, receipt)
	}
	if hidden, err := ufs.StagedFor(d); err == nil && d.Edit && overwrites(root, hidden) {
		return u.describeEntry(d.Name, found), forgetOverwrite(root, hidden)
	} else if err == nil {
		u.removeReplaced(root, hidden, d.Over)
	}
	return u.describeEntry(d.Name, found), syncParent(root, d.Name)
}

// retimed says whether a version is an earlier one, as it was or with its time set to modified.
func (u *UFS) retimed(now, earlier ufs.Version, modified time.Time) bool {
	a, _ := parseVersion(now)
	b, ok := parseVersion(earlier)
	if ok && !modified.IsZero() {
		for _, tick := range []time.Duration{1, 100, time.Microsecond, time.Millisecond, time.Second} { // of the file system's times
			if a.modified == modified.Truncate(tick).UnixNano() {
				b.modified = a.modified
			}
		}
	}
	return ok && u.alike(a, b)
}

// Cancel implements [ufs.Changer].
func (u *UFS) Cancel(ctx context.Context, d ufs.Draft, handle string) error {
	return u.change(ctx, "cancel", d.Name, func(root *tree, name string) error {
		d.Name = name
		hidden, err := ufs.StagedFor(d)
		if err == nil && d.Edit && overwrites(root, hidden) {
			return &ufs.Reason{Errno: syscall.EBUSY, Text: "the file is changed in part, and needs the upload", Temporary: true, Object: true}
		}
		if handle != "" {
			var up upload
			if up, err = parseUpload(handle); err == nil {
				u.removeReplaced(root, path.Join(ufs.Parent(name), ufs.Base(up.hidden)), d.Over)
				hidden, _, err = u.locate(root, name, up)
			}
		}
		if err == nil {
			err = discard(root, hidden)
		}
		if missing(err) {
			return nil
		}
		return err
	})
}

const (
	mostCopied   = 32 << 20 // bytes that the kernel copies between two looks at the context
	mostBuffered = 1 << 20  // bytes that are read at once where it does not
)

var _ ufs.Splicer = (*filler)(nil)

// Skip implements [ufs.Splicer]. It makes a hole.
func (f *filler) Skip(n int64) error {
	if n < 0 {
		return f.explain("skip", syscall.EINVAL)
	}
	end, err := f.file.Seek(n, io.SeekCurrent)
	if err == nil {
		err = f.file.Truncate(end)
	}
	return f.explain("skip", err)
}

// Splice implements [ufs.Splicer]. Holes of the source stay holes.
func (f *filler) Splice(ctx context.Context, from ufs.Object, off, n int64) error {
	name, err := f.u.clean("splice", from.Name)
	if err != nil {
		return err
	}
	file, err := f.u.openRange(ctx, name, from.Version, off, n)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := f.take(&section{ctx: ctx, u: f.u, name: name, file: file, off: off, left: n}); err != nil {
		return f.holdBack(err)
	}
	return f.u.still(name, from.Version, file)
}

// holdBack leaves it to Finish to say that the upload is gone. From Splice, ENOENT would be about the source.
func (f *filler) holdBack(err error) error {
	if ufs.Errno(err) == syscall.ENOENT {
		f.gone = err
		return nil
	}
	return err
}

// take appends a section, hole by hole and run of data by run.
func (f *filler) take(s *section) error {
	for s.left > 0 {
		if err := s.ctx.Err(); err != nil {
			return ufs.Ended("splice", f.u.path(f.name), err)
		}
		n, hole := f.nextRun(s)
		var err error
		if hole {
			err = f.Skip(n)
		} else {
			n, err = f.copyRun(*s, min(n, mostCopied))
		}
		if err != nil {
			return err
		}
		s.off, s.left = s.off+n, s.left-n
	}
	return nil
}

// nextRun measures the hole or the data that a section begins with. Where the file system cannot tell, all is data.
func (f *filler) nextRun(s *section) (n int64, hole bool) {
	fd := int(s.file.Fd())
	data, err := f.seek(fd, s.off, unix.SEEK_DATA)
	switch {
	case err == unix.ENXIO: // no more data
		return s.left, true
	case err == nil && data > s.off:
		return min(data-s.off, s.left), true
	}
	if end, err := f.seek(fd, s.off, unix.SEEK_HOLE); err == nil && end > s.off {
		return min(end-s.off, s.left), false
	}
	return s.left, false
}

// copyRun appends up to n bytes from the start of a section, at least one.
func (f *filler) copyRun(s section, n int64) (int64, error) {
	off := s.off
	if done, err := f.copyRange(int(s.file.Fd()), &off, int(f.file.Fd()), nil, int(n), 0); err == nil && done > 0 {
		return int64(done), nil
	}
	// Either the kernel cannot copy here, or one of the files has a fault. Reading and writing tell which.
	s.left = n
	return io.CopyBuffer(f, &s, make([]byte, min(n, mostBuffered)))
}
