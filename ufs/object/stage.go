package object

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"io"
	"io/fs"
	"strconv"
	"syscall"

	"goosefs/ufs"
	"goosefs/ufs/internal/create"
	"goosefs/ufs/internal/store"
)

// An object that waits for its name has all its parts in an upload under that name which is not complete, and a note under
// the staged name that says which. To publish it is to complete the upload: no byte moves. If the file was renamed meanwhile,
// it is for a moment seen under the old name, and the store copies it. One that fits into a single part waits as an object
// under the staged name, and is copied, too.

// lengthKey is the metadata by which a note is known: the length of what waits.
const lengthKey = "Goosefs-Length"

// note says what waits.
type note struct {
	Name   string   `json:"name"` // that the upload will get
	Upload string   `json:"upload"`
	Token  string   `json:"token"`
	Length int64    `json:"length"`
	Parts  []string `json:"parts"`          // ETags
	Sums   []string `json:"sums,omitempty"` // CRC32C of the parts, if the store checked them by that
	// Numbers are those of the parts, if the writer has chosen them.
	Numbers []int `json:"numbers,omitempty"`

	Uneven bool `json:"uneven,omitempty"` // the parts would not do for a store that wants equal ones
}

// note describes an upload whose parts are all up.
func (w *upload) note() note {
	n := note{Name: w.name, Upload: w.id, Token: w.token, Length: w.size, Uneven: w.sizes.uneven}
	for _, part := range w.mu.parts {
		n.Parts = append(n.Parts, part.ETag)
		if w.crc {
			n.Sums = append(n.Sums, part.CRC32C)
		}
	}
	return n
}

// parts are the parts as the request that completes the upload names them.
func (n note) parts() []store.Part {
	parts := make([]store.Part, len(n.Parts))
	for i, etag := range n.Parts {
		parts[i] = store.Part{Number: i + 1, ETag: etag}
		if i < len(n.Numbers) {
			parts[i].Number = n.Numbers[i]
		}
		if i < len(n.Sums) {
			parts[i].CRC32C = n.Sums[i]
		}
	}
	return parts
}

// stagedVersion is the version of what waits in an upload with a token.
func stagedVersion(size int64, token string) ufs.Version {
	return pin{size: size, etag: "staged-" + token}.version()
}

// Stage starts an object that will wait under the staged name until Publish gives it its own.
func (u *UFS) Stage(ctx context.Context, staged, name string, _ fs.FileMode) (ufs.Writer, error) {
	const op = "create"
	staged, err := u.enterTarget(ctx, op, staged)
	if err != nil {
		return nil, err
	}
	if name, err = u.enterTarget(ctx, op, name); err != nil {
		return nil, err
	}
	if u.opt.Hub {
		return nil, u.failed(op, name, syscall.EOPNOTSUPP, "a file cannot wait for its name in a store without metadata")
	}
	keep := func(ctx context.Context, f create.File) (ufs.Info, error) { return u.keepStaged(ctx, staged, f) }
	return u.creator().NewWriter(ctx, ufs.Draft{Name: name, Token: rand.Text(), Size: -1}, keep)
}

// keepStaged puts a short file, or else the note of its upload, under a staged name.
func (u *UFS) keepStaged(ctx context.Context, staged string, f create.File) (ufs.Info, error) {
	const op = "commit"
	content, options := f.Content, u.newFile(f.Name, f.Token)
	if f.Upload != "" {
		var n note
		if err := u.decode(op, staged, f.Receipt, &n); err != nil {
			return ufs.Info{}, err
		}
		content, options = []byte(f.Receipt), u.put(f.Token)
		options.Metadata[lengthKey] = strconv.FormatInt(n.Length, 10)
	}
	u.writes.wait(ctx, staged)
	err := u.doLong(ctx, op, staged, func(ctx context.Context) error {
		made, err := u.store.Put(ctx, u.key(staged), withMD5(content), options, store.Condition{})
		u.noteWrite(staged, made.ETag, err)
		return err
	})
	if err != nil {
		return ufs.Info{}, err
	}
	return u.statStaged(ctx, op, staged)
}

// statStaged describes what waits under a staged name.
func (u *UFS) statStaged(ctx context.Context, op, staged string) (ufs.Info, error) {
	o, err := u.head(ctx, op, staged)
	if err != nil {
		return ufs.Info{}, err
	}
	info := u.info(staged, o)
	if length, err := strconv.ParseInt(o.Metadata[lengthKey], 10, 64); err == nil {
		info.Size, info.Version = length, stagedVersion(length, o.Metadata[tokenKey])
	}
	return info, nil
}

// Publish gives what waits its name. See [ufs.Publisher].
func (u *UFS) Publish(ctx context.Context, staged, name string, v ufs.Version) (ufs.Info, error) {
	const op = "publish"
	staged, err := u.enterTarget(ctx, op, staged)
	if err != nil {
		return ufs.Info{}, err
	}
	if name, err = u.enterTarget(ctx, op, name); err != nil {
		return ufs.Info{}, err
	}
	info, err := u.statStaged(ctx, op, staged)
	switch {
	case ufs.Errno(err) == syscall.ENOENT && v != "":
		if done, otherwise := u.Moved(ctx, name, v); otherwise == nil {
			return done, nil
		}
		return ufs.Info{}, err
	case err != nil:
		return ufs.Info{}, err
	case v != "" && info.Version != v:
		return ufs.Info{}, u.failed(op, staged, syscall.ESTALE, "something else waits there")
	}
	n, err := u.readNote(ctx, op, staged)
	if err != nil {
		return ufs.Info{}, err
	}
	if n == nil {
		if err := u.wantPlace(ctx, op, name); err != nil {
			return ufs.Info{}, err
		}
		if err := u.renameObject(ctx, staged, name, info.Version); err != nil {
			return ufs.Info{}, err
		}
		return u.Moved(ctx, name, info.Version)
	}
	done, err := u.Moved(ctx, name, info.Version) // an earlier call may have got this far
	switch ufs.Errno(err) {
	case 0:
		return done, u.remove(ctx, op, staged)
	case syscall.ESTALE:
		return ufs.Info{}, u.failed(op, name, syscall.EEXIST, "")
	case syscall.ENOENT:
	default:
		return ufs.Info{}, err
	}
	if err := u.wantParent(ctx, op, name); err != nil {
		return ufs.Info{}, err
	}
	if done, err = u.completeNote(ctx, n, info.Version); err != nil {
		return ufs.Info{}, err
	}
	if name != n.Name {
		if err := u.renameObject(ctx, n.Name, name, done.Version); err != nil {
			return ufs.Info{}, err
		}
		if done, err = u.Moved(ctx, name, info.Version); err != nil {
			return ufs.Info{}, err
		}
	}
	return done, u.remove(ctx, op, staged)
}

// completeNote completes the upload of a note under the name that it was begun for. ESTALE says that something else has it.
func (u *UFS) completeNote(ctx context.Context, n *note, v ufs.Version) (ufs.Info, error) {
	done, err := u.Moved(ctx, n.Name, v)
	if ufs.Errno(err) != syscall.ENOENT {
		return done, err
	}
	if _, err := u.Complete(ctx, ufs.Draft{Name: n.Name, Token: n.Token}, encode(handle{Name: n.Name, Upload: n.Upload}), encode(n)); err != nil {
		return ufs.Info{}, err
	}
	return u.Moved(ctx, n.Name, v)
}

// readNote reads the note under a staged name; nil if the object itself is there.
func (u *UFS) readNote(ctx context.Context, op, staged string) (n *note, err error) {
	err = u.do(ctx, op, staged, func(ctx context.Context) error {
		n = nil
		body, err := u.store.Get(ctx, store.Ref{Key: u.key(staged)}, store.Range{})
		if err != nil {
			return err
		}
		defer body.Close()
		if body.Object.Metadata[lengthKey] == "" {
			return nil
		}
		text, err := io.ReadAll(body)
		if err != nil {
			return err
		}
		n = &note{}
		return json.Unmarshal(text, n)
	})
	return n, err
}

// Discard forgets what waits.
func (u *UFS) Discard(ctx context.Context, staged string) error {
	const op = "discard"
	staged, err := u.enterTarget(ctx, op, staged)
	if err != nil {
		return err
	}
	return u.discard(ctx, op, staged)
}

func (u *UFS) discard(ctx context.Context, op, staged string) error {
	n, err := u.readNote(ctx, op, staged)
	if err != nil {
		return err
	}
	if n != nil {
		if err := u.forget(ctx, n.Name, n.Upload); err != nil {
			return err
		}
	}
	return u.remove(ctx, op, staged)
}
