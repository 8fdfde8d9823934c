package object

import (
	"context"
	"encoding/json"
	"io"

	"goosefs/ufs"
	"goosefs/ufs/object/store"
)

// This file reads and removes what workers of journal formats up to 7 have left in buckets. They kept a file under a staged name until it was
// complete: a short one itself, and for a long one a [note] of its unfinished upload.

// lengthKey is the metadata by which a note is known.
const lengthKey = "Goosefs-Length"

// stagedVersion is the version that their masters stored for such a file before they gave it its name.
func stagedVersion(size int64, token string) ufs.Version {
	return pin{size: size, etag: "staged-" + token}.version()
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

// discard removes a staged object, and aborts the upload that it names.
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
