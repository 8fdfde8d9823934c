package file

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"hash/crc32"
	"io"
	"io/fs"
	"iter"
	"os"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"
)

// overwriting is an edit in place. That takes many steps, so any process can finish what another has begun:
//
//  1. The new version is whole in a hidden file, and the caller notes its receipt.
//  2. A second hidden file gets a checksum of each page of the old version. While it exists, neither is canceled or swept.
//  3. What differs is written, and the file gets its length, mode and time.
//  4. The caller notes the new version as the receipt, and the hidden files go.
//
// A try that finds step 3 begun goes on only if each page is the old one or the new one. Otherwise another program has written since.
type overwriting struct {
	file, staged     *os.File
	oldSize, newSize int64
}

const (
	pageSize   = 4 << 10 // a write that is cut short ends at a multiple of it
	sumsSuffix = ".sums.staged"
)

// sumsName is that of the checksums which belong to a hidden file.
func sumsName(hidden string) string { return strings.TrimSuffix(hidden, ".staged") + sumsSuffix }

// overwrites reports whether a hidden file belongs to an edit in place that has begun.
func overwrites(root *tree, hidden string) bool {
	if strings.HasSuffix(hidden, sumsSuffix) {
		return true
	}
	found, _ := look(root, sumsName(hidden))
	return found != nil
}

// interrupted reports whether an earlier try of a draft has begun to write into the file that was found.
func (u *UFS) interrupted(root *tree, found fs.FileInfo, d ufs.Draft) bool {
	hidden, err := ufs.StagedFor(d)
	if !d.Edit || err != nil || found == nil {
		return false
	}
	_, found = u.follow(root, d.Name, found)
	old, _ := parseVersion(d.Over)
	return found.Mode().IsRegular() && (u.inventsInodes || inode(found) == old.inode) && overwrites(root, hidden)
}

// resume finishes the edit in place that an earlier try has begun with the hidden file of a receipt. ENOENT says that there is none.
func (u *UFS) resume(ctx context.Context, root *tree, found fs.FileInfo, d ufs.Draft, receipt string) (ufs.Info, error) {
	hidden, err := ufs.StagedFor(d)
	if !d.Edit || err != nil || receipt == "" || !overwrites(root, hidden) {
		return ufs.Info{}, syscall.ENOENT
	}
	staged, err := look(root, hidden)
	if err != nil {
		return ufs.Info{}, err
	}
	if u.interrupted(root, found, d) && staged != nil && u.retimed(versionOf(staged), ufs.Version(receipt), d.ModTime) {
		return u.overwrite(ctx, root, hidden, staged, d)
	}
	// Another program has replaced or removed one of the two files.
	return ufs.Info{}, cmp.Or(discard(root, sumsName(hidden)), error(syscall.ENOENT))
}

// overwrite makes an edit in place, or finishes it.
func (u *UFS) overwrite(ctx context.Context, root *tree, uploaded string, staged fs.FileInfo, d ufs.Draft) (ufs.Info, error) {
	hidden, err := ufs.StagedFor(d)
	if err == nil && uploaded != hidden { // a later try looks for it there
		err = root.Rename(uploaded, hidden, 0)
	}
	if err != nil {
		return ufs.Info{}, err
	}
	found, err := root.Lstat(d.Name)
	if err != nil {
		return ufs.Info{}, err
	}
	name, found := u.follow(root, d.Name, found)
	old, _ := parseVersion(d.Over)
	if _, busy := u.overwriting.LoadOrStore(old.inode, struct{}{}); busy {
		return ufs.Info{}, &ufs.Reason{Errno: syscall.EBUSY, Text: "the file is being changed under another name", Temporary: true, Object: true}
	}
	defer u.overwriting.Delete(old.inode)
	o := overwriting{oldSize: old.size, newSize: staged.Size()}
	if o.staged, err = u.openSame(root, hidden, os.O_RDONLY, staged); err != nil {
		return ufs.Info{}, err
	}
	defer o.staged.Close()
	begun := !u.equal(versionOf(found), d.Over)
	if begun && !u.interrupted(root, found, d) {
		return ufs.Info{}, syscall.EEXIST
	}
	o.file, err = u.openSame(root, name, os.O_RDWR, found)
	if begun && ufs.Errno(err) == syscall.EACCES { // the earlier try may have come as far as a mode that forbids writing
		o.file, err = u.openSame(root, name, os.O_RDONLY, found)
	}
	if err != nil {
		return ufs.Info{}, err
	}
	defer o.file.Close()

	var changed span
	if begun {
		changed, err = o.verify(root, sumsName(hidden), found.Size())
	} else if err = d.Note(string(versionOf(staged))); err == nil {
		changed, err = u.beginOverwrite(ctx, root, o, sumsName(hidden), d)
	}
	if err != nil {
		if !begun || ufs.Errno(err) == syscall.EEXIST {
			_ = discard(root, sumsName(hidden)) // or the next try does
		}
		return ufs.Info{}, err
	}
	after, err := u.finishOverwrite(ctx, root, name, o, changed, d)
	if err != nil { // whatever the cause, the caller must come back
		return ufs.Info{}, &ufs.Reason{Errno: ufs.Errno(err), Text: "the file is changed in part, until this is repeated", Temporary: true, Object: true}
	}
	if err := d.Note(string(versionOf(after))); err != nil {
		return ufs.Info{}, err
	}
	info := u.describeEntry(d.Name, after)
	info.Aliased = names(after) > 1 || name != d.Name
	return info, forgetOverwrite(root, hidden)
}

// forgetOverwrite removes the hidden files of an edit that has landed.
func forgetOverwrite(root *tree, hidden string) error {
	_, _ = root.Remove(hidden), root.Remove(sumsName(hidden)) // they may be gone
	return syncParent(root, hidden)
}

// beginOverwrite is step 2. It returns where the versions differ.
func (u *UFS) beginOverwrite(ctx context.Context, root *tree, o overwriting, name string, d ufs.Draft) (changed span, err error) {
	if err := makeRoom(root, name); err != nil {
		return changed, err
	}
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return changed, err
	}
	defer f.Close()
	sums := bufio.NewWriter(f)
	for p, err := range o.pages(o.oldSize) {
		if err != nil {
			return changed, err
		}
		changed.add(p)
		_, _ = sums.Write(p.sum()) // Flush has the error
	}
	for _, step := range []func() error{sums.Flush, f.Sync, func() error { return syncParent(root, name) }, func() error { return u.proceed(ctx, d.Name) }} {
		if err := step(); err != nil {
			return changed, err
		}
	}
	now, err := o.file.Stat()
	if err == nil && !u.equal(versionOf(now), d.Over) {
		err = syscall.EEXIST
	}
	return changed.with(o.oldSize, o.newSize), err
}

// verify returns what an interrupted edit has left to write. EEXIST says that another program has written the file, which has a size now.
func (o overwriting) verify(root *tree, name string, size int64) (changed span, err error) {
	if size < min(o.oldSize, o.newSize) || size > max(o.oldSize, o.newSize) {
		return changed, syscall.EEXIST
	}
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return changed, err
	}
	defer f.Close()
	sums, sum := bufio.NewReader(f), make([]byte, crc32.Size)
	for p, err := range o.pages(size) {
		if err != nil {
			return changed, err
		}
		var untouched bool
		if p.off >= o.oldSize {
			untouched = zeros(p.has)
		} else if _, err := io.ReadFull(sums, sum); err == nil {
			untouched = bytes.Equal(sum, p.sum())
		} else if err != io.EOF && err != io.ErrUnexpectedEOF { // without checksums, no byte has been written
			return changed, err
		}
		if !untouched && !bytes.Equal(p.has, p.wants) {
			return changed, syscall.EEXIST
		}
		changed.add(p)
	}
	return changed.with(size, o.newSize), nil
}

// finishOverwrite is step 3. Only its owner may change the mode and the time of a file, so their refusal is no failure.
func (u *UFS) finishOverwrite(ctx context.Context, root *tree, name string, o overwriting, changed span, d ufs.Draft) (fs.FileInfo, error) {
	before, err := o.file.Stat()
	if err != nil {
		return nil, err
	}
	mode := editedMode(before.Mode(), d)
	if err := changeMode(o.file, before.Mode()&(mode|0o700)); failed(err) { // who loses a right does not get it for the new bytes
		return nil, err
	}
	most := min(changed.to-changed.from, mostBuffered)
	has, wants := make([]byte, most), make([]byte, most)
	for off := changed.from; off < changed.to; off += int64(len(wants)) {
		if err := u.proceed(ctx, d.Name); err != nil {
			return nil, err
		}
		wants = wants[:min(changed.to-off, mostBuffered-off%mostBuffered)]
		if err := o.write(off, has[:len(wants)], wants); err != nil {
			return nil, err
		}
	}
	if before.Size() != o.newSize || u.equal(versionOf(before), d.Over) { // it also moves the time, and drops capabilities
		if err := o.file.Truncate(o.newSize); err != nil {
			return nil, err
		}
	}
	if err := changeMode(o.file, mode); failed(err) {
		return nil, err
	}
	modified := d.ModTime
	if old, _ := parseVersion(d.Over); o.oldSize == o.newSize && modified.UnixNano() == old.modified {
		modified = modified.Add(time.Microsecond) // or other bytes would have the same version
	}
	if err := touch(root, name, modified); failed(err) {
		return nil, err
	}
	if err := o.file.Sync(); err != nil {
		return nil, err
	}
	return o.file.Stat()
}

func failed(err error) bool { return err != nil && ufs.Errno(err) != syscall.EPERM }

// write brings a range up to date. Pages that are equal are left alone, so holes stay.
func (o overwriting) write(off int64, has, wants []byte) error {
	n, err := o.file.ReadAt(has, off)
	if err != nil && err != io.EOF {
		return err
	}
	clear(has[n:])
	if _, err := o.staged.ReadAt(wants, off); err != nil {
		return err
	}
	next := func(at int) int { return min(len(wants), at+pageSize-int((off+int64(at))%pageSize)) }
	for from := 0; from < len(wants); from = next(from) {
		to := from
		for to < len(wants) && !bytes.Equal(has[to:next(to)], wants[to:next(to)]) {
			to = next(to)
		}
		if _, err := o.file.WriteAt(wants[from:to], off+int64(from)); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// page is a piece of the file, with the same piece of the new version, if that reaches so far.
type page struct {
	off        int64
	has, wants []byte
}

func (p page) sum() []byte { return binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(p.has)) }

func zeros(b []byte) bool { return len(bytes.TrimLeft(b, "\x00")) == 0 }

// pages yields the file up to a size. The page in which the shorter version ends comes in two pieces.
func (o overwriting) pages(size int64) iter.Seq2[page, error] {
	return func(yield func(page, error) bool) {
		read := func(f *os.File, size int64) io.Reader {
			return bufio.NewReaderSize(io.NewSectionReader(f, 0, size), int(min(size, mostBuffered)))
		}
		file, staged, shorter := read(o.file, size), read(o.staged, o.newSize), min(o.oldSize, o.newSize)
		has, wants := make([]byte, pageSize), make([]byte, pageSize)
		for off := int64(0); off < size; {
			end := min(size, off-off%pageSize+pageSize)
			if off < shorter {
				end = min(end, shorter)
			}
			p := page{off: off, has: has[:end-off]}
			_, err := io.ReadFull(file, p.has)
			if err == io.EOF || err == io.ErrUnexpectedEOF { // another program has cut it
				err = syscall.EEXIST
			}
			if err == nil && off < o.newSize {
				p.wants = wants[:end-off]
				_, err = io.ReadFull(staged, p.wants)
			}
			if !yield(p, err) || err != nil {
				return
			}
			off = end
		}
	}
}

// span is the range from the first to the last byte that has to be written.
type span struct{ from, to int64 }

func (s *span) add(p page) {
	if p.wants != nil && !bytes.Equal(p.has, p.wants) {
		*s = s.with(p.off, p.off+int64(len(p.wants)))
	}
}

// with adds a range that lies behind the span, unless it is empty.
func (s span) with(from, to int64) span {
	switch {
	case from >= to:
		return s
	case s.from == s.to:
		return span{from, to}
	}
	return span{s.from, to}
}
