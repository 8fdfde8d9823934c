package object

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"path"
	"strings"

	"goosefs/ufs"
	"goosefs/ufs/internal/store"
)

// ProbeWrite asks a store that begins uploads without a request, as Azure does, whether it takes a write beside a name. The condition of
// that write cannot hold, and a store checks the rights first. See [ufs.CheckWritable].
func (u *UFS) ProbeWrite(ctx context.Context, name string) error {
	const op = "check"
	if _, beginsThere := u.store.(store.UploadLister); beginsThere {
		return nil
	}
	name, sum := path.Join(ufs.Parent(name), ufs.WriteCheckName), md5.Sum(nil)
	err := u.do(ctx, op, name, func(ctx context.Context) error {
		empty := store.Payload{Data: strings.NewReader(""), MD5: base64.StdEncoding.EncodeToString(sum[:])}
		_, err := u.store.Put(ctx, u.key(name), empty, store.Properties{}, store.Condition{ETag: "0x1"})
		return err
	})
	if err == nil { // the store ignores conditions
		_ = u.remove(ctx, op, name) // without that right it takes writes all the same
	}
	return err
}
