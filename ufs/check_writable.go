package ufs

import (
	"context"
	"crypto/rand"
	"syscall"
	"time"
)

// checkLimit is how long a bucket may take for each request of [CheckWritable].
const checkLimit = 5 * time.Second

// WriteCheckName is a name for [CheckWritable] that no file has.
const WriteCheckName = ".goosefs-write-check"

// CheckWritable returns the refusal of a bucket that lastingly denies writes to a name, with the right that is missing. It starts an upload
// and cancels it, so nothing becomes visible. Other failures prove nothing, and give nil. So do other kinds of under file systems, whose
// uploads are files, unless they have a method ProbeWrite.
func CheckWritable(ctx context.Context, u UFS, name string) error {
	// The caller's end must not leave an upload behind.
	ctx = context.WithoutCancel(ctx)
	beginning, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	if p, able := u.(interface {
		ProbeWrite(context.Context, string) error
	}); able {
		if err := p.ProbeWrite(beginning, name); denied(err) {
			return err
		}
	}
	changer, able := u.(Changer)
	if !able || !changer.Copies() {
		return nil
	}
	draft := Draft{Name: name, Token: "check-" + rand.Text(), Size: -1}
	upload, err := changer.Begin(beginning, draft)
	if denied(err) {
		return err
	}
	cancelCheck(ctx, changer, draft, upload) // also after a failure, which may be a lost answer
	return nil
}

func denied(err error) bool {
	errno := Errno(err)
	return !Retryable(err) && (errno == syscall.EACCES || errno == syscall.EPERM || errno == syscall.EROFS)
}

// cancelTries is how often the upload of a check is canceled before it is left. It has no bytes.
const cancelTries = 3

// cancelCheck cancels the upload of a check, by its token if there is no handle. All tries share one checkLimit.
func cancelCheck(ctx context.Context, changer Changer, draft Draft, upload string) {
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	for range cancelTries {
		err := changer.Cancel(ctx, draft, upload)
		if !Retryable(err) || ctx.Err() != nil {
			return
		}
	}
}
