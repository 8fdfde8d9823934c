package writeback

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// vendor is the store of a run with a profile: a stand-in that masters and workers reach through the real client of buckets. It makes
// its troubles, and has the promises checked, at each HTTP request.
type vendor struct {
	w      *world
	bucket *standin.Bucket

	// The world's lock guards these.
	changed   []string // names that the request under way is to change
	comparing int      // calls under way that compare first, and would miss a write of the outsider
	contents  map[*standin.Object]content
}

func newVendor(w *world) *vendor {
	v := &vendor{w: w, bucket: standin.New(standin.Store(w.plan.Profile)), contents: map[*standin.Object]content{}}
	v.bucket.Refuse = v.refuse
	v.bucket.Crash = v.crash
	return v
}

func (v *vendor) crash(r standin.Request) bool {
	w := v.w
	if w.calm || !w.plan.Crashes || w.crashes == 2 || !chance(w.luck, 2) { // a file is parked whose upload is lost three times
		return false
	}
	w.crashes++
	w.counts["crashes of the store"]++
	_ = w.loseAnswer(asks(toWrite, r.Key, "%s %s, a crash,", r.Op, r.Key))
	return true
}

// Put writes a file as another program does, which leaves no markers. But a directory without one cannot outlive its last file while
// the store refuses writes.
func (v *vendor) Put(name string, data []byte) {
	for dir := ufs.Parent(name); dir != "" && v.w.plan.Refusals; dir = ufs.Parent(dir) {
		v.MakeDir(dir)
	}
	v.bucket.Put(name, data)
}

func (v *vendor) MakeDir(name string) { v.bucket.Put(name+v.markerSuffix(), nil) }
func (v *vendor) Delete(name string)  { v.bucket.Delete(name) }
func (v *vendor) Uploads() int        { return v.bucket.Uploads() }

// markerSuffix follows the name of a directory in the key of its marker.
func (v *vendor) markerSuffix() string {
	if standin.Store(v.w.plan.Profile).NoMarkers {
		return "_$folder$"
	}
	return "/"
}

// usualKey gives a marker the key that it has in other stores.
func (v *vendor) usualKey(key string) string {
	if dir, marker := strings.CutSuffix(key, v.markerSuffix()); marker {
		return dir + "/"
	}
	return key
}

// isLink reports whether s3fs would take an object for a symbolic link.
func isLink(o *standin.Object) bool {
	mode, err := strconv.ParseInt(o.Header.Get("X-Amz-Meta-Mode"), 0, 32)
	return err == nil && mode&syscall.S_IFMT == syscall.S_IFLNK
}

// look reads the store. A directory hides an object of the same name, which only the outsider may cause.
func (v *vendor) look() tree {
	w, t, objects := v.w, tree{}, v.bucket.Objects()
	for key := range objects {
		for dir := ufs.Parent(v.usualKey(key)); dir != ""; dir = ufs.Parent(dir) {
			if !strings.HasPrefix(ufs.Base(dir), ".goosefs-attrs-") {
				t[dir] = directory
			}
		}
	}
	for key, o := range objects {
		if strings.HasSuffix(v.usualKey(key), "/") {
			continue
		}
		if _, known := v.contents[o]; !known {
			v.contents[o] = w.identifyStored(o.Data)
			if isLink(o) {
				v.contents[o] = w.identifyLink(string(o.Data))
			}
		}
		c, hidden := v.contents[o], t[key] == directory
		if c > 0 {
			w.versions[c].stored = true
			w.versions[c].given = w.versions[c].given || hidden
		}
		if !hidden {
			t[key] = c
		} else if w.areaOf(key).exact {
			w.complain("the store has %v beside a directory at %s", c, key)
		}
	}
	return t
}

func (v *vendor) refuse(r standin.Request) *standin.Refusal {
	needs, name := toWrite, strings.TrimSuffix(v.usualKey(r.Key), "/")
	switch r.Op {
	case standin.List, standin.Get, standin.Head:
		return nil
	case standin.Delete:
		needs = toDelete
	}
	v.changed = append(v.changed, name)
	switch err := v.w.obstacle(request{needs: needs, name: name}); {
	case err == nil:
		return nil
	case ufs.Retryable(err):
		return &standin.Refusal{Status: http.StatusInternalServerError, Code: "InternalError"}
	}
	return &standin.Refusal{Status: http.StatusForbidden, Code: "AccessDenied"}
}

// RoundTrip implements http.RoundTripper. A request that was sent takes effect also if its caller gives up meanwhile.
func (v *vendor) RoundTrip(r *http.Request) (*http.Response, error) {
	w, ctx, asked := v.w, r.Context(), standin.Parse(r)
	w.travel(ctx)
	w.mu.Lock()
	v.changed = nil
	answer, err := v.bucket.RoundTrip(r)
	changed := v.changed
	if err == nil {
		w.counts["requests to the store"]++
		w.note("        store: %s %s %s: %d", asked.Op, asked.Key, changed, answer.StatusCode)
	}
	if len(changed) > 0 {
		w.inspect()
	}
	// Nobody can cancel an upload whose id is lost. The pages on buckets say so.
	lost := len(changed) > 0 && asked.Op != standin.Begin && w.plan.Lost && !w.calm && chance(w.luck, 8)
	w.mu.Unlock()
	w.travel(ctx)
	if !lost && ctx.Err() == nil {
		return answer, err
	}
	w.locked(func() {
		for _, name := range changed {
			_ = w.loseAnswer(asks(toWrite, name, "%s %s", asked.Op, name))
		}
		if asked.Op == standin.Begin && err == nil && answer.StatusCode == http.StatusOK {
			w.orphans++
		}
	})
	return nil, errors.New("no answer")
}

// awaitComparisons returns when a write of the outsider cannot fall between a comparison and its request. It is called with the
// world's lock held, and releases that meanwhile.
func (v *vendor) awaitComparisons() {
	rules := standin.Store(v.w.plan.Profile)
	for v.comparing > 0 && !(rules.Conditions && rules.DeleteByETag) {
		v.w.mu.Unlock()
		time.Sleep(v.w.plan.Latency)
		v.w.mu.Lock()
	}
}

// vendorMount is the store as one process has it.
type vendorMount struct {
	*object.UFS
	v *vendor
}

func (v *vendor) open(host string) ufs.UFS {
	opt := standInOptions(v.w.plan.Profile, line{v, host})
	if v.w.plan.Uploads {
		opt.PartSize = 2 * standin.LeastPart // so that a large file fits one
	}
	opt.CRC32C = false // the stand-in lacks it, and the upload that finds that out may not be canceled
	u, err := object.New(opt)
	if err != nil {
		panic(err)
	}
	return &vendorMount{u, v}
}

func (m *vendorMount) Stat(ctx context.Context, name string) (ufs.Info, error) {
	info, err := m.UFS.Stat(ctx, name)
	store{w: m.v.w}.described(info)
	return info, err
}

func (m *vendorMount) List(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return m.describing(m.UFS.List(ctx, name))
}

func (m *vendorMount) ListAll(ctx context.Context, name string) iter.Seq2[ufs.Info, error] {
	return m.describing(m.UFS.ListAll(ctx, name))
}

func (m *vendorMount) describing(listing iter.Seq2[ufs.Info, error]) iter.Seq2[ufs.Info, error] {
	return func(yield func(ufs.Info, error) bool) {
		for info, err := range listing {
			store{w: m.v.w}.described(info)
			if !yield(info, err) {
				return
			}
		}
	}
}

// compare counts a call that compares first, until end.
func (m *vendorMount) compare() (end func()) {
	m.v.w.locked(func() { m.v.comparing++ })
	return func() { m.v.w.locked(func() { m.v.comparing-- }) }
}

func (m *vendorMount) PutFile(ctx context.Context, d ufs.Draft, data []byte) (ufs.Info, error) {
	defer m.compare()()
	return m.UFS.PutFile(ctx, d, data)
}

func (m *vendorMount) Complete(ctx context.Context, d ufs.Draft, upload, receipt string) (ufs.Info, error) {
	defer m.compare()()
	return m.UFS.Complete(ctx, d, upload, receipt)
}

func (m *vendorMount) MoveFile(ctx context.Context, from, to ufs.Object) (ufs.Info, error) {
	defer m.compare()()
	return m.UFS.MoveFile(ctx, from, to)
}

func (m *vendorMount) ReplaceAttributes(ctx context.Context, o ufs.Object, a ufs.Attributes) (ufs.Info, error) {
	defer m.compare()()
	return m.UFS.ReplaceAttributes(ctx, o, a)
}

func (m *vendorMount) UpdateAttributes(ctx context.Context, o ufs.Object, update func(ufs.Info) ufs.Attributes) (ufs.Info, error) {
	defer m.compare()()
	return m.UFS.UpdateAttributes(ctx, o, update)
}

func (m *vendorMount) MoveDir(ctx context.Context, from, to string, step ufs.Step) error {
	defer m.compare()()
	return m.UFS.MoveDir(ctx, from, to, step)
}

func (m *vendorMount) RemoveMoved(ctx context.Context, from, to string, step ufs.Step) (int, error) {
	defer m.compare()()
	return m.UFS.RemoveMoved(ctx, from, to, step)
}

func (m *vendorMount) RemoveFiles(ctx context.Context, files []ufs.Object) []error {
	defer m.compare()()
	return m.UFS.RemoveFiles(ctx, files)
}
