package object

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/ufs"
	"goosefs/ufs/object/store"

	"golang.org/x/sync/errgroup"
)

// A prober finds out what an object store does, for goosefs check. It makes the requests of a [store.Store] directly, without the
// fallbacks of a [UFS], and judges each difference by what a UFS does about it: a warning if it has a fallback, and else a failure.
//
// Each check has a directory of its own. The checks are in probe_objects.go and probe_uploads.go.

// probedBucket is a store as one mount has it.
type probedBucket struct {
	Store       store.Store
	Prefix, Dir string // what the keys of the mount begin with, and those of the checks
	probeExpectation

	// Do makes a request, and repeats it as the mount would.
	Do func(ctx context.Context, request func(context.Context) error) error
	// RemoveAll removes the current keys below Dir: those that are listed, and those given.
	RemoveAll func(ctx context.Context, unlisted []string) error
}

// probeExpectation is what the mount takes the store to do. See object.Options.
type probeExpectation struct {
	Absent, AbsentLapses, ETags bool // it sends these conditions
	SingleRemovals              bool
	ListV1, OpaqueMarkers       bool
	CurrentListings             bool
	UndatedDeletions            bool
	NoMetadata                  bool
	WriteInterval               time.Duration
	LongestKey                  int
}

// prober implements [ufs.Prober].
type prober struct {
	probedBucket
	mu struct {
		sync.Mutex
		written map[string]time.Time // the keys that may exist, which a late listing would hide from the cleanup
		uploads []store.Upload
	}
}

// newProber returns the checks of a bucket.
func newProber(b probedBucket) ufs.Prober {
	p := &prober{probedBucket: b}
	p.mu.written = map[string]time.Time{b.Dir: {}}
	return p
}

// Checks implements [ufs.Prober].
func (p *prober) Checks() (all []ufs.Check) {
	for _, c := range []struct {
		name   string
		writes bool
		run    func(*trial) ufs.Finding
	}{
		{"versioning", false, (*trial).versioning}, {"lifecycleRules", false, (*trial).lifecycleRules},
		{"conditionalPut", true, (*trial).conditionalPut}, {"conditionalCopy", true, (*trial).conditionalCopy},
		{"conditionalUpload", true, (*trial).conditionalUpload}, {"conditionalDelete", true, (*trial).conditionalDelete},
		{"checksums", true, (*trial).checksums}, {"unequalParts", true, (*trial).unequalParts}, {"abortUpload", true, (*trial).abortUpload},
		{"overtakenUpload", true, (*trial).overtakenUpload}, {"uploadTime", true, (*trial).uploadTime},
		{"copyObject", true, (*trial).copyObject}, {"copyRange", true, (*trial).copyRange}, {"batchDelete", true, (*trial).batchDelete},
		{"paging", true, (*trial).paging}, {"listAfterWrite", true, (*trial).listAfterWrite}, {"writeRate", true, (*trial).writeRate},
		{"longKeys", true, (*trial).longKeys}, {"metadata", true, (*trial).metadata}, {"oldVersions", true, (*trial).oldVersions},
	} {
		all = append(all, ufs.Check{Name: c.name, Writes: c.writes, Run: func(ctx context.Context) ufs.Finding {
			t := &trial{prober: p, ctx: ctx, dir: p.Dir + c.name + "/"}
			if found := c.run(t); t.broken == nil {
				return found
			}
			return *t.broken
		}})
	}
	return all
}

// trial is one run of a check. After a request has failed that must not, it makes no more, and that failure is the finding.
type trial struct {
	*prober
	ctx    context.Context
	dir    string
	broken *ufs.Finding
}

// try makes a request that may fail.
func (t *trial) try(request func(context.Context) error) error {
	if t.broken != nil {
		return context.Canceled
	}
	err := t.Do(t.ctx, request)
	if ufs.Retryable(err) { // which says nothing about the request
		t.must(err)
	}
	return err
}

// must records the failure of a request.
func (t *trial) must(err error) {
	if err != nil && t.broken == nil {
		t.broken = new(failed(reasonOf(err), "a request that goosefs depends on fails", adviceOf(err)))
	}
}

// adviceOf names the request that was denied, and its rights; "" for any other error.
func adviceOf(err error) string {
	_, advice := ufs.CutAdvice(err.Error())
	return advice
}

// reasonOf returns the text of an error without its path and its advice.
func reasonOf(err error) string {
	whole, _ := ufs.CutAdvice(err.Error())
	_, text, _ := strings.Cut(whole, ufs.CheckDirPrefix)
	if _, text, found := strings.Cut(text, ": "); found {
		return text
	}
	return whole
}

func passed(detail string) ufs.Finding { return ufs.Finding{Status: ufs.CheckPassed, Detail: detail} }

func skipped(why string) ufs.Finding { return ufs.Finding{Status: ufs.CheckSkipped, Detail: why} }

func warning(detail, meaning, remedy string) ufs.Finding {
	return ufs.Finding{Status: ufs.CheckWarning, Detail: detail, Meaning: meaning, Remedy: remedy}
}

func failed(detail, meaning, remedy string) ufs.Finding {
	return ufs.Finding{Status: ufs.CheckFailed, Detail: detail, Meaning: meaning, Remedy: remedy}
}

// write makes a request that may give a name an object. It keeps the writes of one key as far apart as the mount would.
func (t *trial) write(name string, request func(ctx context.Context, key string) (store.Object, error)) (o store.Object, err error) {
	key := t.dir + name
	ufs.Sleep(t.ctx, time.Until(t.noteWrite(key).Add(t.WriteInterval)))
	err = t.try(func(ctx context.Context) (err error) {
		o, err = request(ctx, key)
		return err
	})
	t.noteWrite(key)
	return o, err
}

// noteWrite returns the time of the key's write before.
func (p *prober) noteWrite(key string) (before time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before, p.mu.written[key] = p.mu.written[key], time.Now()
	return before
}

func (t *trial) putIf(name, text string, p store.Properties, c store.Condition) (store.Object, error) {
	return t.write(name, func(ctx context.Context, key string) (store.Object, error) {
		return t.Store.Put(ctx, key, withMD5([]byte(text)), p, c)
	})
}

func (t *trial) put(name, text string) store.Object {
	o, err := t.putIf(name, text, store.Properties{}, store.Condition{})
	t.must(err)
	return o
}

func (t *trial) remove(name string) {
	t.must(t.try(func(ctx context.Context) error { return t.Store.Remove(ctx, t.dir+name) }))
}

// head describes an object. Its Key is empty if there is none.
func (t *trial) head(name string) (o store.Object) {
	err := t.try(func(ctx context.Context) (err error) {
		o, err = t.Store.Head(ctx, t.dir+name, "")
		return err
	})
	if ufs.Errno(err) != syscall.ENOENT {
		t.must(err)
	}
	return o
}

func (t *trial) getVersion(name, versionID string) (text string, err error) {
	err = t.try(func(ctx context.Context) error {
		body, err := t.Store.Get(ctx, store.Ref{Key: t.dir + name, VersionID: versionID}, store.Range{})
		if err != nil {
			return err
		}
		defer body.Close()
		data, err := io.ReadAll(body)
		text = string(data)
		return err
	})
	return text, err
}

func (t *trial) get(name string) string {
	text, err := t.getVersion(name, "")
	t.must(err)
	return text
}

// mostPages ends a listing that makes no progress. Empty pages count only if their token has come before.
const mostPages = 200

// list returns the entries of all pages of a listing.
func (t *trial) list(page func(context.Context, store.Query) (store.Page, error), q store.Query) (all []store.Object, err error) {
	for pages, tokens := 0, map[string]bool{}; pages < mostPages; {
		var p store.Page
		err := t.try(func(ctx context.Context) (err error) {
			p, err = page(ctx, q)
			return err
		})
		if all, q.Token = append(all, p.Objects...), p.Next; err != nil || !p.More {
			return all, err
		}
		if len(p.Objects) > 0 || tokens[p.Next] {
			pages++
		}
		tokens[p.Next] = true
	}
	return all, fmt.Errorf("the listing has not ended after %d pages", mostPages)
}

// Prober returns the checks of the store, which write only into a directory. That, or the mount itself, must be in a directory of goosefs check.
func (u *UFS) Prober(dir string) ufs.Prober {
	const op = "check"
	return newProber(probedBucket{
		Store: u.store, Prefix: u.prefix, Dir: u.folder(dir),
		probeExpectation: probeExpectation{
			Absent: u.opt.Conditional || u.opt.Forbids, AbsentLapses: u.opt.Forbids && u.opt.ForbidLapses, ETags: u.opt.Conditional,
			SingleRemovals: u.opt.SingleRemovals, ListV1: u.opt.ListV1, OpaqueMarkers: u.opt.OpaqueMarkers, UndatedDeletions: u.opt.UndatedDeletions,
			CurrentListings: u.opt.Listings == CurrentListings, WriteInterval: u.opt.WriteInterval, LongestKey: u.opt.LongestKey, NoMetadata: u.opt.Hub,
		},
		Do: func(ctx context.Context, request func(context.Context) error) error {
			return u.doLong(ctx, op, dir, request)
		},
		RemoveAll: func(ctx context.Context, unlisted []string) error {
			var keys []store.Object
			for o, err := range u.keys(ctx, op, dir, u.folder(dir)) {
				if err != nil {
					return err
				}
				keys = append(keys, store.Object{Key: o.Key})
			}
			for _, key := range unlisted {
				keys = append(keys, store.Object{Key: key})
			}
			if u.opt.Hub && dir != "" {
				keys = append(keys, store.Object{Key: u.folderKey(dir)})
			}
			return cmp.Or(u.removeEach(ctx, op, keys)...)
		},
	})
}

// A mount probes for the attributes of other programs until vainProbes in a probePeriod have found nothing.
const (
	vainProbes  = 8
	probePeriod = time.Minute
)

// probeBudget enforces that. Running probes may prove vain, so a probe waits while they could use up the rest. The zero value is ready.
type probeBudget struct {
	mu            sync.Mutex
	period        time.Time // when the present one began
	vain, running int
	ended         chan struct{} // closed when a probe ends; nil if none waits
}

// spend runs a probe, unless the budget is used up or the context ends. probe reports whether it has found something.
func (b *probeBudget) spend(ctx context.Context, probe func() (found bool)) {
	for {
		granted, retry := b.reserve()
		if granted {
			b.settle(probe())
		}
		if retry == nil {
			return
		}
		select {
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// reserve grants a probe, or refuses it, or returns when to ask again.
func (b *probeBudget) reserve() (granted bool, retry <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.period) > probePeriod {
		b.period, b.vain = time.Now(), 0
	}
	switch {
	case b.vain >= vainProbes:
		return false, nil
	case b.vain+b.running < vainProbes:
		b.running++
		return true, nil
	case b.ended == nil:
		b.ended = make(chan struct{})
	}
	return false, b.ended
}

func (b *probeBudget) settle(found bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.running--; !found {
		b.vain++
	}
	if b.ended != nil {
		close(b.ended)
		b.ended = nil
	}
}

// Cleanup implements [ufs.Prober]. No check may be running.
func (p *prober) Cleanup(ctx context.Context) (kept string, err error) {
	if !strings.Contains("/"+p.Dir, "/"+ufs.CheckDirPrefix) {
		return "", errors.New(p.Dir + " is no directory of goosefs check")
	}
	t := &trial{prober: p, ctx: ctx, dir: p.Dir}
	kept = t.abortUploads()
	err = p.RemoveAll(ctx, slices.Collect(maps.Keys(p.mu.written)))
	if state, unknown := t.versioningState(); unknown != nil || !state.Configured {
		return kept, err
	}
	old := t.removeVersions()
	if left, _ := t.list(p.Store.List, store.Query{Prefix: p.Dir, Flat: true}); err != nil || len(left) > 0 {
		err = p.RemoveAll(ctx, nil) // a store that keeps versions in real directories removes those only now
		old = t.removeVersions()
	}
	if old != nil {
		kept = "old versions: " + reasonOf(old)
	}
	return kept, err
}

// abortUploads aborts the uploads that are known or listed. It says why some stay.
func (t *trial) abortUploads() (kept string) {
	lister, has := t.Store.(store.UploadLister)
	if !has {
		return ""
	}
	// Few policies allow this listing. It is for uploads whose answer was lost.
	listed, _ := t.list(func(ctx context.Context, q store.Query) (store.Page, error) {
		return lister.ListUploads(ctx, t.dir, q.Token)
	}, store.Query{})
	for _, o := range listed {
		if upload := (store.Upload{Key: o.Key, ID: o.UploadID}); strings.HasPrefix(o.Key, t.dir) && !slices.Contains(t.mu.uploads, upload) {
			t.mu.uploads = append(t.mu.uploads, upload)
		}
	}
	for _, upload := range t.mu.uploads {
		if err := t.Do(t.ctx, func(ctx context.Context) error { return t.Store.Abort(ctx, upload) }); ufs.Retryable(err) || ufs.Errno(err) == syscall.EACCES {
			kept = "uploads: " + reasonOf(err)
		}
	}
	return kept
}

func (t *trial) removeVersions() error {
	remover, able := t.Store.(store.VersionRemover)
	if !able {
		return nil
	}
	all, err := t.list(t.Store.ListVersions, store.Query{Prefix: t.dir, Flat: true})
	byKey := map[string][]store.Object{}
	for _, o := range all {
		if strings.HasPrefix(o.Key, t.dir) && o.VersionID != "" {
			byKey[o.Key] = append(byKey[o.Key], o)
		}
	}
	group, ctx := errgroup.WithContext(t.ctx)
	group.SetLimit(16)
	for _, versions := range byKey {
		group.Go(func() error {
			for _, latest := range []bool{false, true} { // its delete marker goes last, or a key would come back
				for _, o := range versions {
					if o.IsLatest != latest {
						continue
					}
					if err := t.Do(ctx, func(ctx context.Context) error { return remover.RemoveVersion(ctx, o.Key, o.VersionID) }); err != nil && ufs.Errno(err) != syscall.ENOENT {
						return err
					}
				}
			}
			return nil
		})
	}
	return errors.Join(err, group.Wait())
}
