package object

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/link"
	"goosefs/ufs/object/store"
	"goosefs/ufs/uploads"
)

// copier has the store copy objects. That is also how files (move.go) and directories (move_dir.go) move, and how attributes change.
type copier struct {
	*bucket
	describer  *describer
	lister     *lister
	conditions *conditions
	markers    *markers
	remover    *remover
	uploader   *uploader

	unmatched      atomic.Bool // the store refused to copy an object by its own ETag
	copyRenewsTime trait       // a copy of an object onto itself gives it a new time
	copies         ownCopies
	partCopies     chan struct{} // one for each goroutine that copies a part, of whichever object: a window holds no more
}

// wasKey is the metadata of an object that was moved: the versions it had before, the newest first, with a bar between two.
const (
	wasKey  = "Goosefs-Was"
	mostWas = 1000 // bytes of them
)

// was says whether an object has the bytes that it, or what it was copied from, had as version v.
func was(o store.Object, v ufs.Version) bool {
	return v != "" && slices.Contains(strings.Split(o.Metadata[wasKey], "|"), string(v))
}

// copyWhole copies an object in one step: a version of it, or with an empty id the current one.
func (cp *copier) copyWhole(ctx context.Context, from, versionID, to string, o store.Object, cond store.Condition) (store.Object, error) {
	source, p := store.Ref{Key: cp.key(from), VersionID: versionID, ETag: o.ETag}, cp.describer.copyOf(o, to)
	p.Origin.VersionID = versionID
	made, err := cp.store.Copy(ctx, source, cp.key(to), p, cond)
	if len(store.Details(err).Denied.Tagged) > 0 && cp.describer.hasOnlyOwnTag(ctx, source.Key, o.VersionID) {
		p.Tags = map[string]string{}
		made, err = cp.store.Copy(ctx, source, cp.key(to), p, cond)
	}
	made.Size = o.Size
	return made, err
}

// CopyFile is [UFS.PutFile] with the bytes of another file, which the store copies. Of that file's metadata the copy gets only the tags,
// unless it is an edit.
// ESTALE and ENOENT are about that file. proceed is called once it has been found: after an earlier error the name is sure to be unchanged.
func (cp *copier) CopyFile(ctx context.Context, from ufs.Object, d ufs.Draft, proceed func() error) (info ufs.Info, err error) {
	const op = "copy"
	if from.Name, d.Name, err = cp.enterBoth(ctx, op, from.Name, d.Name); err != nil {
		return info, err
	}
	source, err := cp.head(ctx, op, from.Name)
	if err != nil {
		return info, err
	}
	if !cp.is(source, from.Version) {
		return info, cp.failed(op, from.Name, syscall.ESTALE, "the object changed")
	}
	old, err := cp.replaced(ctx, op, d.Name, d.Over)
	var p store.Properties
	if err == nil {
		p, err = cp.describer.describeDraft(ctx, op, old, d.Name, d, nil)
	}
	if err == nil && d.Attributes != nil {
		err = cp.markers.markParent(ctx, d.Name, cp.clock.now(), false)
	}
	if err == nil {
		err = proceed()
	}
	if err != nil {
		return info, err
	}
	if source.Tags, source.ACL = p.Tags, p.ACL; d.Edit && p.Tags == nil {
		source.Tags = map[string]string{}
	}
	source.Content, source.Encryption, source.StorageClass, source.Metadata = p.Content, p.Encryption, p.StorageClass, p.Metadata
	o, err := cp.copyUnless(ctx, op, from.Name, ufs.Object{Name: d.Name, Version: d.Over}, source, func(o store.Object) bool {
		return hasToken(o, d.Token) || p.Metadata[tokenKey] == "" && !cp.is(o, d.Over) && cp.twins(source, o)
	})
	if err != nil {
		return info, err
	}
	return cp.uploader.written(d.Name, o, d), nil
}

// A store copies about as slowly in one request as it sends on one connection. So a large object is copied in parts, all at once. If it
// would fit into one request, the parts are only for speed, and that request remains for whatever they cannot do.
//
// Some stores refuse a condition on the copy of a part, and some ignore it, so a HEAD must show the source unchanged before the upload is
// completed. An object that was replaced and put back has its old ETag, but a later time.

const (
	usualCopyPart   = 32 << 20
	longestCopyPart = 1 << 30
	worthParts      = 4 // more than so many save more time than their round trips take
)

// shortestCopyPart returns the usual size, or less if the mount's parts are short.
func (o Options) shortestCopyPart() int64 { return min(usualCopyPart, 4*o.PartSize) }

// copyPartSize returns the size of the parts in which an object is copied: enough of them to fill a window. The last one is shorter,
// unless MostCopy decides.
func (o Options) copyPartSize(size int64) int64 {
	const unit = 1 << 20
	length := max(o.shortestCopyPart(), min(size/link.MaxRequests, longestCopyPart), size/mostParts+1)
	length = (length + unit - 1) / unit * unit
	for size > 0 && size%length == 0 {
		length += unit
	}
	return min(length, o.MostCopy)
}

// fasterInParts reports whether an object that one request could copy should be copied in parts. One that was not uploaded in parts keeps
// its ETag, which other programs take for its MD5.
func (cp *copier) fasterInParts(o store.Object) bool {
	return o.Size > worthParts*cp.opt.shortestCopyPart() && strings.Contains(o.ETag, "-") && !cp.opt.WholeCopies && !cp.opt.PlainPartCopies
}

// copyParts copies an object, which a HEAD has described, into an upload, which complete ends.
func (cp *copier) copyParts(ctx context.Context, op, from, to string, o store.Object, complete func(id string, parts []store.Part) error) error {
	o, err := cp.describer.withTags(ctx, op, from, o)
	if err != nil {
		return err
	}
	var id string
	err = cp.do(ctx, op, from, func(ctx context.Context) (err error) {
		id, _, err = cp.store.Begin(ctx, cp.key(to), cp.describer.copyOf(o, to), false)
		return err
	})
	if err != nil {
		return err
	}
	end := uploads.Observe(ctx, to, encode(handle{Name: to, Upload: id}))
	pinned := !cp.opt.PlainPartCopies
	parts, err := cp.copyEachPart(ctx, op, from, to, id, o, pinned)
	if pinned && ufs.Errno(err) == syscall.EOPNOTSUPP {
		parts, err = cp.copyEachPart(ctx, op, from, to, id, o, false)
	}
	if err == nil {
		err = cp.wantUnchanged(ctx, op, from, o)
	}
	if err == nil {
		err = complete(id, parts)
	}
	if err != nil {
		_ = cp.forget(context.WithoutCancel(ctx), to, id) // else Sweep does
	}
	end(err == nil)
	return err
}

// copyEachPart copies an object into equal parts. pinned says that each request has the object's ETag as its condition.
func (cp *copier) copyEachPart(ctx context.Context, op, from, to, id string, o store.Object, pinned bool) ([]store.Part, error) {
	if !pinned {
		o.ETag = ""
		ufs.Sleep(ctx, time.Second) // times are in seconds: whatever is written from now on has another one
	}
	source := store.Ref{Key: cp.key(from), ETag: o.ETag}
	length := cp.opt.copyPartSize(o.Size)
	parts := make([]store.Part, (o.Size+length-1)/length)
	group, inner := cp.Link().Group(ctx)
	for i := range parts {
		select {
		case cp.partCopies <- struct{}{}:
		case <-inner.Done():
			return nil, cmp.Or(group.Wait(), ufs.Ended(op, cp.path(from), context.Cause(inner)))
		}
		group.Go(func() error {
			defer func() { <-cp.partCopies }()
			off := int64(i) * length
			return cp.doLong(inner, op, from, func(ctx context.Context) (err error) {
				parts[i], err = cp.store.CopyPart(ctx, cp.uploadOf(to, id), i+1, source, store.Range{Offset: off, Length: min(length, o.Size-off)})
				return err
			})
		})
	}
	err := group.Wait()
	if err == nil && len(parts) > 1 && o.Size%length != 0 && parts[0].ETag == parts[len(parts)-1].ETag {
		err = cp.failed(op, from, syscall.EOPNOTSUPP, "the store ignores the range of a copy")
	}
	return parts, err
}

// wantUnchanged is nil if an object has not been written since a HEAD described it.
func (cp *copier) wantUnchanged(ctx context.Context, op, name string, before store.Object) error {
	now, err := cp.head(ctx, op, name)
	switch {
	case err != nil:
		return err
	case !cp.pinOf(now).sameBytes(cp.pinOf(before)):
		return cp.failed(op, name, syscall.ESTALE, "the object changed")
	case !now.LastModified.Equal(before.LastModified):
		return cp.unsettled(change{op: op, name: name})
	}
	return nil
}

// CopyVersion implements [ufs.Versioner]. The copy has the metadata of that version, unless it is too large for one request.
func (cp *copier) CopyVersion(ctx context.Context, from, to ufs.Object) (info ufs.Info, err error) {
	const op = "copy"
	want, _ := parsePin(from.Version)
	if want.id == "" {
		return cp.MoveFile(ctx, from, to) // which keeps the old name
	}
	if from.Name, err = cp.enterTarget(ctx, op, from.Name); err != nil {
		return info, err
	}
	if to.Name, err = cp.enterNew(ctx, op, to.Name); err != nil {
		return info, err
	}
	if want.size > cp.opt.MostCopy {
		return cp.spliceVersion(ctx, from, to, want.size)
	}
	var source store.Object
	look := func(ctx context.Context) error {
		return cp.do(ctx, op, from.Name, func(ctx context.Context) (err error) {
			acl := source.ACL
			source, err = cp.store.Head(ctx, cp.key(from.Name), want.id)
			if source.ACL = acl; err == nil && !want.sameBytes(cp.pinOf(source)) {
				return &ufs.Reason{Errno: syscall.ESTALE, Text: "the store has another object under the version's id"}
			}
			return err
		})
	}
	if err := look(ctx); err != nil {
		return info, err
	}
	if source, err = cp.describer.withACL(ctx, op, from.Name, want.id, source); err != nil {
		return info, err
	}
	if cp.KeepsAttributes() && store.DecodeAttributes(source.Metadata) != nil {
		if err := cp.markers.markParent(ctx, to.Name, cp.clock.now(), false); err != nil {
			return info, err
		}
	}
	o, err := cp.conditions.apply(ctx, change{
		op: op, name: to.Name, over: to.Version, request: copying, possible: look,
		send: func(ctx context.Context, cond store.Condition, _ *store.Object) (store.Object, error) {
			return cp.copyWhole(ctx, from.Name, want.id, to.Name, source, cond)
		},
		ours: func(_ context.Context, o store.Object) (bool, error) { return cp.twins(source, o), nil },
	})
	if err != nil {
		return info, err
	}
	return cp.info(to.Name, o), nil
}

// spliceVersion copies a version part by part.
func (cp *copier) spliceVersion(ctx context.Context, from, to ufs.Object, size int64) (info ufs.Info, err error) {
	d := ufs.Draft{Name: to.Name, Over: to.Version, Token: rand.Text(), Size: size, Edit: true}
	upload, err := cp.uploader.Begin(ctx, d)
	if err != nil {
		return info, err
	}
	end := uploads.Observe(ctx, d.Name, upload)
	defer func() {
		if err != nil {
			err = errors.Join(err, cp.uploader.Cancel(context.WithoutCancel(ctx), d, upload))
		}
		end(err == nil)
	}()
	parts, err := cp.uploader.Fill(ctx, d.Name, upload)
	if err != nil {
		return info, err
	}
	if err := parts.(ufs.Splicer).Splice(ctx, from, 0, size); err != nil {
		parts.Abort()
		return info, err
	}
	receipt, err := parts.Finish(ctx)
	if err != nil {
		return info, err
	}
	return cp.uploader.Complete(ctx, d, upload, receipt)
}

// SeaweedFS 4.18 refuses to copy an object that was uploaded in parts on the condition of its own ETag. Without the condition the copy could
// be of another version. So such an object is read, which is held to its version, and sent again.

// copyOrResend calls copy, which has the store copy an object that a HEAD has described. If the store refuses although the object is
// unchanged, or cannot copy an object of that size, the object is sent again as an upload, which complete ends.
func (cp *copier) copyOrResend(ctx context.Context, op, from, to string, o store.Object, copy func() error, complete func(id string, parts []store.Part) error) error {
	if cp.unmatched.Load() && strings.Contains(o.ETag, "-") {
		return cp.resend(ctx, op, from, to, o, complete)
	}
	refusal := copy()
	if ufs.Errno(refusal) == syscall.EOPNOTSUPP && o.Size > cp.opt.MostCopy {
		cp.warn("the store does not copy in parts: large objects are read and sent again", "bucket", cp.opt.Bucket, "key", cp.key(from))
		return cp.resend(ctx, op, from, to, o, complete)
	}
	if ufs.Errno(refusal) != syscall.ESTALE {
		return refusal
	}
	if now, err := cp.head(ctx, op, from); err != nil {
		return err
	} else if !cp.pinOf(now).sameBytes(cp.pinOf(o)) || !now.LastModified.Equal(o.LastModified) {
		return refusal
	}
	cp.unmatched.Store(true)
	for i := range cp.conditions.trust[copying] { // the condition of the target has been blamed
		cp.conditions.trust[copying][i].learn(untested)
	}
	cp.warn("the store does not copy an object by its own ETag: such objects are read and sent again", "bucket", cp.opt.Bucket, "key", cp.key(from))
	return cp.resend(ctx, op, from, to, o, complete)
}

// resend reads an object and sends it as an upload, which complete ends.
func (cp *copier) resend(ctx context.Context, op, from, to string, o store.Object, complete func(id string, parts []store.Part) error) error {
	o, err := cp.describer.withTags(ctx, op, from, o)
	if err != nil {
		return err
	}
	w := cp.uploader.newUpload(ctx, to)
	defer w.cancel(nil)
	w.plan = cp.uploader.planParts(o.Size)
	if w.id, w.crc, err = cp.uploader.beginUpload(ctx, to, cp.describer.copyOf(o, to)); err != nil {
		return err
	}
	end := uploads.Observe(ctx, to, encode(handle{Name: to, Upload: w.id}))
	err = w.readFrom(ctx, op, from, o)
	if err == nil {
		err = complete(w.id, w.mu.parts)
	}
	if err != nil {
		_ = w.abort() // else Sweep does
	}
	end(err == nil)
	return err
}

// readFrom sends all bytes of an object as the parts of the upload.
func (w *upload) readFrom(ctx context.Context, op, from string, o store.Object) error {
	defer w.endWith(ctx, op)()
	body, err := w.u.Open(ctx, from, w.u.pinOf(o).version(), 0, o.Size)
	if err != nil {
		return err
	}
	defer body.Close()
	if _, err := io.Copy(&filler{w: w}, body); err != nil {
		return err
	}
	if err := w.settle(ctx); ufs.Errno(err) != syscall.ENOENT {
		return err
	}
	return w.u.unsettled(change{op: op, name: w.name}) // the upload is gone, not the source
}

// ReplaceAttributes implements [ufs.AttributeKeeper]. A store changes metadata only by copying an object onto itself.
func (cp *copier) ReplaceAttributes(ctx context.Context, file ufs.Object, a ufs.Attributes) (info ufs.Info, err error) {
	return cp.UpdateAttributes(ctx, file, func(ufs.Info) ufs.Attributes { return a })
}

// UpdateAttributes is ReplaceAttributes for attributes that depend on the stored ones. update gets those, and the time of the object.
func (cp *copier) UpdateAttributes(ctx context.Context, file ufs.Object, update func(stored ufs.Info) ufs.Attributes) (info ufs.Info, err error) {
	const op = "setattr"
	if file.Name, err = cp.enterTarget(ctx, op, file.Name); err != nil {
		return info, err
	}
	if file.Version == "" {
		return cp.markers.replaceMarker(ctx, op, file.Name, update)
	}
	old, err := cp.head(ctx, op, file.Name)
	if err != nil {
		return info, err
	}
	a := update(storedAttributes(old))
	if !cp.is(old, file.Version) || store.IsLink(old.Metadata) != (a.Link != "") {
		return info, cp.failed(op, file.Name, syscall.ESTALE, "the object changed")
	}
	wanted, now := old, old
	wanted.Metadata = cp.notation().Update(old.Metadata, a, false)
	cp.describer.fit(wanted.Metadata, append(dispensable(old, a), wasKey)...)
	if !sameAttributes(old.Metadata, wanted.Metadata) {
		if now, err = cp.copyInPlace(ctx, op, file, wanted); err != nil {
			return info, err
		}
	}
	info = cp.info(file.Name, now)
	info.Described = info.ModTime
	return info, nil
}

// copyInPlace gives an object other metadata. Other hosts notice that by its new time, so it is copied in parts where a plain copy
// keeps the old one.
func (cp *copier) copyInPlace(ctx context.Context, op string, file ufs.Object, wanted store.Object) (store.Object, error) {
	tested := cp.copyRenewsTime.seen.Load()
	if err := cp.markers.markParent(ctx, file.Name, cp.clock.now(), false); err != nil {
		return wanted, err
	}
	made, err := cp.copyOver(ctx, op, file.Name, file, wanted)
	if err != nil || tested || describedAt(wanted).Unix() < wanted.LastModified.Unix() { // readers of so new an object look again
		return made, err
	}
	now, err := cp.head(ctx, op, file.Name)
	if err != nil || !cp.is(now, file.Version) {
		return made, nil // the next change finds out
	}
	renewed := now.LastModified.After(wanted.LastModified)
	cp.copyRenewsTime.learn(renewed)
	if renewed {
		return made, nil
	}
	return cp.copyOver(ctx, op, file.Name, file, now)
}
