package object

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"syscall"
	"time"

	"goosefs/ufs"

	"github.com/minio/minio-go/v7"
)

// A request that makes an object carries a condition: that the name is free, or that it has a certain ETag. Some stores refuse
// conditions, and some ignore them. So the name is looked at first, until the store has proved that it honors the condition: once
// for each mount, a request that has just succeeded is repeated with a condition that cannot hold. If the store takes it, it has
// written the same bytes again. A condition that the store may stop to honor is sent, but never tested nor relied on.
//
// A store may also fail a condition that holds. Some do so for every ETag, and the mount then stops to send ETags. Others do so for single
// keys, such as those with a delete marker. Only such a change goes without its condition.

// change is the making of one object in place of a known version.
type change struct {
	op, name string
	over     ufs.Version
	request  request
	testable bool // the request is cheap, and can be repeated
	inherits bool // send needs to know the object that it replaces

	// send makes the request once, and describes the object as far as the answer does. old is what it replaces, if that was looked at.
	send func(ctx context.Context, c *call, old *minio.ObjectInfo) (minio.ObjectInfo, error)
	// ours says whether an object under the name is the result of an earlier try.
	ours func(context.Context, minio.ObjectInfo) (bool, error)
	// possible, if not nil, says whether a request that failed its conditions could still succeed. The request has more of them.
	possible func(context.Context) error
}

// condition is what a request expects under its name.
type condition struct {
	taken bool
	etag  string
}

func (u *UFS) trustIn(r request, c condition) *trust {
	if c.taken {
		return &u.trust[r][1]
	}
	return &u.trust[r][0]
}

// headerOf says a condition to the store; nil if it cannot be said.
func (u *UFS) headerOf(r request, c condition) http.Header {
	switch {
	case u.trustIn(r, c).verdict() == refused:
	case !c.taken && u.opt.Forbids:
		return http.Header{"X-Cos-Forbid-Overwrite": {"true"}}
	case !c.taken && u.opt.Conditional:
		return http.Header{"If-None-Match": {"*"}}
	case c.etag != "" && u.opt.Conditional:
		return http.Header{"If-Match": {`"` + c.etag + `"`}}
	}
	return nil
}

// attempts is what the tries of a change have found.
type attempts struct {
	want   condition
	doubt  bool              // the name must be looked at before the next request
	header http.Header       // the condition of the request that succeeded; nil: none, or there was no such request
	old    *minio.ObjectInfo // under the name, when it was last looked at; nil: nothing
	waived *condition        // that the store fails for this key although it holds; nil: none
	made   minio.ObjectInfo  // the result
}

// headerFor is [UFS.headerOf] for the next try of a change.
func (u *UFS) headerFor(ch change, a *attempts) http.Header {
	if a.waived != nil && *a.waived == a.want {
		return nil
	}
	return u.headerOf(ch.request, a.want)
}

// apply makes a change. EEXIST says that something else has the name.
func (u *UFS) apply(ctx context.Context, ch change) (minio.ObjectInfo, error) {
	over, known := parsePin(ch.over)
	first := condition{taken: known, etag: over.etag}
	var end func()
	if ch.testable && !(u.opt.Forbids && u.opt.ForbidLapses) && u.headerOf(ch.request, first) != nil {
		if end = u.trustIn(ch.request, first).volunteer(ctx); end != nil {
			defer end()
		}
	}
	a := &attempts{want: first, doubt: known && ch.inherits}
	if err := u.retry(ctx, func() error { return u.attempt(ctx, ch, a) }); err != nil {
		return minio.ObjectInfo{}, err
	}
	if end != nil && a.header != nil && a.want.taken == first.taken {
		u.test(ctx, ch, a)
	}
	if a.made.ETag != "" {
		return a.made, nil
	}
	o, err := u.head(ctx, ch.op, ch.name) // the answer did not tell the version
	ours := false
	if err == nil {
		ours, err = ch.ours(ctx, o)
	}
	if err == nil && !ours || ufs.Errno(err) == syscall.ENOENT {
		err = u.unsettled(ch)
	}
	return o, err
}

func (u *UFS) unsettled(ch change) error {
	return u.explain(context.Background(), ch.op, ch.name, nil, &ufs.Reason{Errno: syscall.EAGAIN, Text: "another program keeps changing the object", Temporary: true})
}

// attempt sends the request of a change until it has succeeded, or an error comes that is not about its condition.
func (u *UFS) attempt(ctx context.Context, ch change, a *attempts) error {
	var failure error // of the last request's condition
	unjust := 0       // how often a condition failed that seems to hold
	for range 6 {
		u.writes.wait(ctx, ch.name) // before the comparison, which must be fresh
		if a.doubt || u.trustIn(ch.request, a.want).verdict() != honored || u.headerFor(ch, a) == nil {
			sent := a.want
			if done, err := u.compare(ctx, ch, a); done || err != nil {
				return err
			}
			if failure != nil && a.want == sent {
				if ch.possible != nil {
					if err := ch.possible(ctx); err != nil {
						return err
					}
				}
				if u.headerFor(ch, a) == nil || ufs.Errno(failure) == syscall.ENOENT && (!sent.taken || ch.request == completing) {
					return failure
				}
				unjust++
				if unjust == 2 {
					u.waive(ch, a, failure)
				}
			}
		}
		header := u.headerFor(ch, a)
		a.doubt = true
		failure = u.once(ctx, ch.op, ch.name, func(ctx context.Context, c *call) (err error) {
			c.conditions = header
			a.made, err = ch.send(ctx, c, a.old)
			return err
		})
		u.noteWrite(ch.name, a.made.ETag, failure)
		switch errno := ufs.Errno(failure); {
		case failure == nil:
			a.header = header
			return nil
		case errno == syscall.EOPNOTSUPP && header != nil:
			u.distrust(ch.request, a.want, failure)
			failure = nil
		case errno != syscall.ESTALE && errno != syscall.ENOENT:
			return failure
		}
	}
	return u.unsettled(ch)
}

// waive gives up a condition that keeps failing although it holds.
func (u *UFS) waive(ch change, a *attempts, why error) {
	a.waived = new(a.want)
	if a.want.taken && u.trustIn(ch.request, a.want).verdict() != honored {
		u.distrust(ch.request, a.want, why)
	}
}

func (u *UFS) distrust(r request, c condition, why error) {
	u.trustIn(r, c).learn(refused)
	u.warn("the store does not take a condition of a write: objects are compared first", "bucket", u.opt.Bucket, "err", why)
}

// compare looks at the name of a change, and finds the condition that holds now. done says that an earlier try has made the object.
func (u *UFS) compare(ctx context.Context, ch change, a *attempts) (done bool, err error) {
	var o minio.ObjectInfo
	err = u.once(ctx, ch.op, ch.name, func(ctx context.Context, c *call) (err error) {
		o, err = u.headOnce(ctx, c, ch.name)
		return err
	})
	if ufs.Errno(err) == syscall.ENOENT {
		a.want, a.old = condition{}, nil
		return false, nil
	} else if err != nil {
		return false, err
	}
	if done, err = ch.ours(ctx, o); done || err != nil {
		a.made = o
		u.noteOutcome(recentKey{key: u.key(ch.name), presence: present, etag: o.ETag}, err)
		return done, err
	}
	if !u.is(o, ch.over) {
		return false, u.failed(ch.op, ch.name, syscall.EEXIST, "another program has written the object")
	}
	a.want, a.old = condition{taken: true, etag: o.ETag}, &o
	return false, nil
}

// test repeats the request of a change that has succeeded, with a condition that cannot hold.
func (u *UFS) test(ctx context.Context, ch change, a *attempts) {
	again, err := u.sendUnmet(ctx, ch, a, u.opt.WriteInterval)
	if reason, ok := errors.AsType[*ufs.Reason](err); ok && reason.Busy && u.opt.WriteInterval == 0 {
		again, err = u.sendUnmet(ctx, ch, a, usualWriteInterval)
	}
	t := u.trustIn(ch.request, a.want)
	defer t.countTest()
	switch {
	case err == nil:
		a.made = again
		t.learn(ignored)
		u.warn("the store ignores a condition of a write: objects are compared first", "bucket", u.opt.Bucket)
	case errors.Is(err, errNotTested):
	case ufs.Errno(err) == syscall.ESTALE:
		if ch.possible == nil || ch.possible(ctx) == nil {
			t.learn(honored)
		}
	case ufs.Retryable(err) || ctx.Err() != nil:
		a.made = minio.ObjectInfo{} // it may have been written again
	case ufs.Errno(err) != syscall.ENOENT:
		t.learn(ignored)
	}
}

var errNotTested = errors.New("the request was not repeated")

// sendUnmet is the request of a test. After a pause, it is sent only if no other program has written the name meanwhile.
func (u *UFS) sendUnmet(ctx context.Context, ch change, a *attempts, pause time.Duration) (again minio.ObjectInfo, err error) {
	if pause > 0 {
		ufs.Sleep(ctx, pause)
		if ours, err := u.compare(ctx, ch, &attempts{}); !ours || err != nil {
			return again, errNotTested
		}
	}
	err = u.once(ctx, ch.op, ch.name, func(ctx context.Context, c *call) (err error) {
		c.conditions = u.headerOf(ch.request, condition{taken: a.want.taken, etag: strings.Repeat("0", 32)})
		again, err = ch.send(ctx, c, a.old)
		return err
	})
	u.noteWrite(ch.name, again.ETag, err)
	return again, err
}

// made describes the object that a request has made, by its answer.
func (c *call) made(etag string, size int64) minio.ObjectInfo {
	at, err := http.ParseTime(c.header.Get("Date"))
	if err != nil {
		at = time.Now()
	}
	return minio.ObjectInfo{ETag: strings.Trim(etag, `"`), Size: size, VersionID: c.header.Get("X-Amz-Version-Id"), LastModified: at}
}
