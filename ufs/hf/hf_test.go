package hf

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"goosefs/test/ufstest"
	"goosefs/ufs/link"
)

// newest is mounted anew after each commit.
type newest struct{ *UFS }

func TestSuite(t *testing.T) {
	for uri, folder := range map[string]string{"hf://o/r": "", "hf://datasets/o/r@main/a b/c": "a b/c/"} {
		t.Run(strings.ReplaceAll(uri[5:], "/", "_"), func(t *testing.T) {
			ufstest.Run(t, func(t *testing.T) ufstest.Fixture {
				h := newHub(t)
				if folder != "" {
					h.put(folder, nil)
				}
				u := &newest{h.open(t, uri)}
				push := func(change func(files map[string][]byte)) {
					h.push(change)
					u.UFS = h.open(t, uri)
				}
				return ufstest.Fixture{
					UFS: u, Kept: true, Modeless: true,
					Put: func(_ testing.TB, name string, data []byte) {
						push(func(f map[string][]byte) { f[folder+name] = data })
					},
					Mkdir: func(_ testing.TB, name string) { push(func(f map[string][]byte) { f[folder+name+"/"] = nil }) },
					Remove: func(_ testing.TB, name string) {
						push(func(f map[string][]byte) {
							maps.DeleteFunc(f, func(p string, _ []byte) bool { return strings.HasPrefix(p+"/", folder+name+"/") })
						})
					},
				}
			})
		})
	}
}

func TestURIs(t *testing.T) {
	for uri, want := range map[string]place{
		"hf://o/r":                                 {"models", "o/r", "main", ""},
		"HF://models/o-1/r.v2_b/":                  {"models", "o-1/r.v2_b", "main", ""},
		"hf://datasets/o/r/a/b%20c/":               {"datasets", "o/r", "main", "a/b%20c"},
		"hf://spaces/o/r@v1.0":                     {"spaces", "o/r", "v1.0", ""},
		"hf://o/r@a%2Fb/c@d":                       {"models", "o/r", "a/b", "c@d"},
		"hf://o/r/c@d":                             {"models", "o/r", "main", "c@d"},
		"hf://o/r@refs/pr/12/x":                    {"models", "o/r", "refs/pr/12", "x"},
		"hf://datasets/o/r@refs/convert/parquet/x": {"datasets", "o/r", "refs/convert/parquet", "x"},
	} {
		if got, err := parsePlace(uri); err != nil || got != want {
			t.Errorf("%s: %+v, %v", uri, got, err)
		}
	}
	for _, uri := range []string{
		"hf://gpt2", "hf://datasets/squad", "hf://o/r@", "hf://o/r@..", "hf://o/r@%zz", "hf://o/..", "hf://o/r/../x", "hf://o/r/a//b",
		"hf://buckets/o/r", "hf://o/r?token=" + secret, "hf://ann:" + secret + "@o/r", "hf://" + secret + "@o/r",
	} {
		_, err := New(uri, nil, link.AddressRule{})
		wantError(t, err, syscall.EINVAL, "")
	}
}

func TestBadOptions(t *testing.T) {
	for _, options := range []map[string]string{
		{optEndpoint: "hub.test"}, {optEndpoint: "https://ann:" + secret + "@hub.test"}, {optCommit: "main"},
		{optCommit: strings.Repeat("b", 40)}, {optConnections: "0"},
	} {
		_, err := New("hf://o/r@"+strings.Repeat("a", 40), options, link.AddressRule{})
		wantError(t, err, syscall.EINVAL, slices.Collect(maps.Keys(options))[0])
	}
}

// wantError also wants that no secret is shown.
func wantError(t testing.TB, err error, errno syscall.Errno, text string) {
	t.Helper()
	ufstest.WantErrno(t, err, errno)
	if said := err.Error(); !strings.Contains(said, text) || strings.Contains(said, secret) || strings.Contains(said, "SIGNED") {
		t.Errorf("want %q and no secret in: %v", text, err)
	}
}

// read reads a range of a file.
func read(t testing.TB, u *UFS, name string, off, n int64) ([]byte, error) {
	t.Helper()
	info, err := u.Stat(t.Context(), name)
	must(t, err)
	return ufstest.Read(t.Context(), u, name, info.Version, off, n)
}

func wantBytes(t testing.TB, u *UFS, name string, off int64, want []byte) {
	t.Helper()
	if got, err := read(t, u, name, off, int64(len(want))); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s from %d: %d bytes, want %d others; %v", name, off, len(got), len(want), err)
	}
}

func TestPin(t *testing.T) {
	h := newHub(t)
	first := h.put("f", []byte("old"))
	h.set(func() { h.refs["refs/pr/1"], h.refs["a/b"] = first, first })
	u := h.open(t, "hf://o/r")
	pins, err := u.Pin(t.Context())
	if err != nil || pins[optCommit] != first || !maps.Equal(Pins(pins), pins) {
		t.Fatalf("%v, %v", pins, err)
	}
	h.put("f", []byte("new"))
	for _, u := range []*UFS{
		u, h.open(t, "hf://o/r", optCommit, first), h.open(t, "hf://o/r@"+first), h.open(t, "hf://o/r@refs/pr/1"), h.open(t, "hf://o/renamed@a%2Fb"),
	} {
		wantBytes(t, u, "f", 0, []byte("old"))
	}
	if info, err := u.Stat(t.Context(), "f"); err != nil || !info.ModTime.Equal(commitTime) {
		t.Errorf("%+v, %v", info, err)
	}
	wantBytes(t, h.open(t, "hf://o/r"), "f", 0, []byte("new"))
}

func TestURIOfFile(t *testing.T) {
	h := newHub(t)
	h.put("f", nil)
	_, err := h.open(t, "hf://o/r/f").Stat(t.Context(), "")
	wantError(t, err, syscall.ENOTDIR, "mount the folder")
}

// A folder is fetched once, however many ask for its names, and a worker's read costs no call of the API.
func TestRequests(t *testing.T) {
	h := newHub(t)
	for i := range 20 {
		h.put(fmt.Sprint("f", i), []byte("x"))
	}
	u := h.open(t, "hf://o/r")
	var wait sync.WaitGroup
	for i := range 30 {
		wait.Go(func() {
			if _, err := u.Stat(t.Context(), fmt.Sprint("f", i)); (err == nil) != (i < 20) {
				t.Errorf("f%d: %v", i, err)
			}
		})
	}
	wait.Wait()
	info, err := u.Stat(t.Context(), "f1")
	must(t, err)
	revisions := h.count("revision")
	_, err = ufstest.Read(t.Context(), h.open(t, "hf://o/r"), "f1", info.Version, 0, 1)
	if err != nil || h.count("tree") != 3 || h.count("revision") != revisions || h.count("storage") != 0 {
		t.Errorf("%v, %v", h.requests, err)
	}
}

func TestListAll(t *testing.T) {
	h := newHub(t)
	for _, name := range []string{"top", "d/a.txt", "d/a/x", "d/a/b/y", "d/a-b", "d/z/1", "d/z/2", "d/z/bad\n/hidden", "d/empty/"} {
		h.put(name, nil)
	}
	u := h.open(t, "hf://o/r")
	var got []string
	for info, err := range u.ListAll(t.Context(), "d") {
		must(t, err)
		if info.Omitted != nil {
			info.Name += "?"
		}
		got = append(got, info.Name)
	}
	if want := "a a/b a/b/y a/x a-b a.txt empty z z/1 z/2 z/?"; strings.Join(got, " ") != want {
		t.Errorf("%q, want %s", got, want)
	}
	if _, err := u.Stat(t.Context(), "d/a/b/y"); err != nil || h.count("tree") != 3 {
		t.Errorf("%d pages, want 1 of the top and 2 of the tree; %v", h.count("tree"), err)
	}
	for range u.ListAll(t.Context(), "") {
		break
	}
	for _, err := range u.ListAll(t.Context(), "top") {
		wantError(t, err, syscall.ENOTDIR, "hf://o/r/top")
	}
}

func TestListingsAreBounded(t *testing.T) {
	s := listings{room: 10}
	for i := range 20 {
		s.put(fmt.Sprint(i), make(listing, 3))
	}
	if _, last := s.mu.kept["19"]; len(s.mu.kept) != 2 || s.mu.size != 8 || !last {
		t.Errorf("%d entries in %v", s.mu.size, s.mu.kept)
	}
}

// The ranges of a large file go straight to the storage, until it refuses the URL.
func TestDownloads(t *testing.T) {
	h, data := newHub(t), ufstest.Bytes(5000)
	h.put("f", data)
	u := h.open(t, "hf://o/r")
	step := func(resolves, downloads int) {
		t.Helper()
		h.set(func() { clear(h.requests) })
		for off := int64(0); off < 5000; off += 500 {
			wantBytes(t, u, "f", off, data[off:off+500])
		}
		if h.count("resolve") != resolves || h.count("storage") != downloads {
			t.Errorf("%v, want %d and %d", h.requests, resolves, downloads)
		}
	}
	step(1, 10)
	for range maxRefusals + 1 {
		h.set(func() { h.key++ })
		step(1, 11)
	}
	h.set(func() { h.oneRange, h.key = true, 0 })
	step(10, 10+maxRefusals)
}
