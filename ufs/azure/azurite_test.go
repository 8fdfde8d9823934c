package azure

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"goosefs/test/azurite"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/streaming"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/sas"
)

func must(t testing.TB, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}

// hostWith is a machine outside of any cloud, with these variables alone.
func hostWith(env map[string]string) host {
	return host{getenv: func(name string) string { return env[name] }}
}

func mountOn(t testing.TB, h host, uri string, given map[string]string, changes ...func(*object.Options)) *object.UFS {
	t.Helper()
	opt, err := configure(uri, given, h, nil)
	must(t, err)
	for _, change := range changes {
		change(&opt)
	}
	u, err := object.New(opt)
	must(t, err)
	t.Cleanup(func() { u.Close() })
	return u
}

func mount(t testing.TB, uri string, given map[string]string) *object.UFS {
	t.Helper()
	given = maps.Clone(given)
	given[transfers().PartSize] = "5MB"
	return mountOn(t, hostWith(nil), uri, given)
}

// writersRights are those that the manual lists for writing.
func writersRights() sas.ContainerPermissions {
	return sas.ContainerPermissions{Read: true, Add: true, Create: true, Write: true, Delete: true, List: true}
}

// scene is a new container, and a mount of it behind a proxy that counts requests.
type scene struct {
	*testing.T
	owner   azurite.Container
	options map[string]string
	u       *object.UFS
	heads   atomic.Int64
}

func (s *scene) mount() *object.UFS { return mount(s, "az://"+s.owner.Name, s.options) }

func (s *scene) put(name, text string, a *ufs.Attributes) ufs.Object {
	s.Helper()
	info, err := s.u.PutFile(s.Context(), ufs.Draft{Name: name, Token: name, Attributes: a}, []byte(text))
	must(s, err)
	return ufs.Object{Name: name, Version: info.Version}
}

func (s *scene) wantBlobs(names string) {
	s.Helper()
	if got := slices.Sorted(maps.Keys(s.owner.Blobs(s, ""))); !slices.Equal(got, strings.Fields(names)) {
		s.Errorf("the container has %q, want %s", got, names)
	}
}

// describe lists a directory with its attributes, as another host would.
func (s *scene) describe(dir string) map[string]ufs.Info {
	s.Helper()
	u := s.mount()
	began := time.Now()
	listed, err := ufstest.Collect(s.Context(), u, dir)
	entries := slices.Collect(maps.Values(listed))
	must(s, err, u.Describe(s.Context(), dir, entries, began, func(ufs.Info) bool { return true }))
	for _, e := range entries {
		listed[e.Name] = e
	}
	return listed
}

func TestAzurite(t *testing.T) {
	server := azurite.Start(t)
	t.Parallel()
	for name, open := range map[string]func(t *testing.T) ufstest.Fixture{
		"Flat": func(t *testing.T) ufstest.Fixture {
			owner := server.Container(t)
			f := owner.Hands("a set/")
			f.UFS = mount(t, "az://"+owner.Name+"/a set", map[string]string{connectionString: server.ConnectionString()})
			return f
		},
		"Hierarchical": func(t *testing.T) ufstest.Fixture {
			owner := server.Container(t)
			n, at := startNamespace(t, server, owner)
			f := n.hands("a set/")
			f.UFS = mount(t, "abfss://"+owner.Name+"@team.dfs.core.windows.net/a set", map[string]string{endpoint: at, sasToken: owner.SAS(t, writersRights())})
			return f
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ufstest.Run(t, open)
			ufstest.RunChanger(t, open)
		})
	}
	for name, test := range map[string]func(*scene){
		"Attributes": testAttributes, "Blobfuse": testBlobfuse, "FileAndFolder": testFileAndFolder, "ForeignBlocks": testForeignBlocks, "Headers": testHeaders,
		"Rights": testRights, "Obstacles": testObstacles,
	} {
		t.Run(name, func(t *testing.T) {
			s, next := &scene{T: t, owner: server.Container(t)}, proxyTo(server)
			counting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodHead {
					s.heads.Add(1)
				}
				next.ServeHTTP(w, r)
			}))
			t.Cleanup(counting.Close)
			s.options = map[string]string{endpoint: counting.URL + "/" + azurite.Account, accountKey: server.Key}
			s.u = s.mount()
			test(s)
		})
	}
}

// Attributes need no marks and no HEADs, and a chmod keeps the version that caches know.
func testAttributes(s *scene) {
	mode := func(bits uint32) *ufs.Attributes {
		return &ufs.Attributes{Mode: bits, HasMode: true, Xattr: map[string][]byte{"a-b": []byte("ü")}}
	}
	_, err := s.u.PutDirWith(s.Context(), "d", *mode(0o700))
	must(s, err)
	f := s.put("d.sh", "script", mode(0o600))
	s.owner.Put(s, "theirs/f", nil)
	_, err = s.u.ReplaceAttributes(s.Context(), f, *mode(0o755))
	must(s, err)
	_, err = s.u.ReplaceAttributes(s.Context(), ufs.Object{Name: "d"}, *mode(0o750))
	must(s, err)
	s.wantBlobs("d d.sh theirs/f")

	s.heads.Store(0)
	all := s.describe("")
	for name, want := range map[string]uint32{"d": 0o750, "d.sh": 0o755} {
		if a := all[name].Attributes; a == nil || a.Mode != want || string(a.Xattr["a-b"]) != "ü" || all[name].Described.IsZero() {
			s.Errorf("%s has %+v", name, a)
		}
	}
	if s.heads.Load() > 0 || all["theirs"].Attributes != nil {
		s.Errorf("%d HEADs for %+v", s.heads.Load(), all)
	}
	got, err := ufstest.Read(s.Context(), s.u, f.Name, f.Version, 0, 6)
	if string(got) != "script" || !s.u.Unchanged(s.Context(), f.Name, ufs.Info{Size: 6, Version: f.Version}, all["d.sh"]) {
		s.Errorf("the version before the chmod: %q, %v", got, err)
	}
}

func testBlobfuse(s *scene) {
	s.owner.Put(s, "empty", nil, "hdi_isfolder")
	s.owner.Put(s, "slash/", nil)
	s.owner.Put(s, "theirs", []byte("../target"), "is_symlink")
	s.put("ours", "x", &ufs.Attributes{Link: "x"})
	all := s.describe("")
	if a := all["theirs"].Attributes; len(all) != 4 || !all["empty"].Dir || !all["slash"].Dir || a == nil || a.Link != "../target" {
		s.Errorf("listed %+v", all)
	}
	must(s, s.u.RemoveDirs(s.Context(), []string{"empty", "slash"})...)
	must(s, ufstest.Rename(s.Context(), s.u, "theirs", "moved"), s.u.PutDir(s.Context(), "made", 0o755))
	s.wantBlobs("made moved ours")
	for name, flag := range map[string]string{"made": "hdi_isfolder", "moved": "is_symlink", "ours": "is_symlink"} {
		if s.owner.Blobs(s, name)[name].Metadata[flag] == nil {
			s.Errorf("%s lacks %s", name, flag)
		}
	}
}

// A file and a folder blob have one name. Neither may take it from the other.
func testFileAndFolder(s *scene) {
	s.owner.Put(s, "file", []byte("theirs"))
	s.owner.Put(s, "folder", nil, "hdi_isfolder")
	ufstest.WantErrno(s, s.u.PutDir(s.Context(), "file", 0o755), syscall.EEXIST)
	must(s, s.u.RemoveDirs(s.Context(), []string{"file"})...)
	_, err := s.u.PutFile(s.Context(), ufstest.Draft("folder", ""), []byte("ours"))
	ufstest.WantErrno(s, err, syscall.EEXIST)
	_, err = s.u.MoveFile(s.Context(), s.put("f", "ours", nil), ufs.Object{Name: "folder"})
	ufstest.WantErrno(s, err, syscall.EEXIST)
	w := ufstest.BeginSplicing(s, s.u, "folder", "").Write([]byte("ours"))
	must(s, w.Finish())
	_, err = s.u.Complete(s.Context(), w.Draft, w.Upload, w.Receipt)
	ufstest.WantErrno(s, err, syscall.EEXIST)
	if string(s.owner.Get(s, "file")) != "theirs" || !isFolder(s.owner.Blobs(s, "")["folder"]) {
		s.Error("a blob was replaced")
	}
	for _, name := range []string{`a\b`, "dot."} {
		_, err = s.u.PutFile(s.Context(), ufstest.Draft(name, ""), nil)
		ufstest.WantErrno(s, err, syscall.EINVAL)
	}
}

func testForeignBlocks(s *scene) {
	for name, length := range map[string]int{"long": 48, "short": 4} {
		id := base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("0"), length))
		_, err := s.owner.NewBlockBlobClient(name).StageBlock(s.Context(), id, streaming.NopCloser(strings.NewReader("left")), nil)
		must(s, err)
	}
	w := ufstest.BeginSplicing(s, s.u, "long", "").Write(ufstest.Bytes(5<<20 + 1))
	w.Land()
	w.Check(s.u)
	ufstest.WantErrno(s, ufstest.BeginSplicing(s, s.u, "short", "").Write([]byte("x")).Finish(), syscall.EINVAL)

	dropped := ufstest.BeginSplicing(s, s.u, "f", "").Write([]byte("first"))
	must(s, dropped.Finish())
	dropped.Draft.Over = ufstest.BeginSplicing(s, s.u, "f", "").Write([]byte("second")).Land().Version
	_, err := s.u.Complete(s.Context(), dropped.Draft, dropped.Upload, dropped.Receipt)
	ufstest.WantErrno(s, err, syscall.ENOENT) // so the caller begins anew
}

// What a client of the S3 proxy gives an object survives a rename, also under names that Azure does not take.
func testHeaders(s *scene) {
	want := ufs.Headers{Fields: map[string]string{"content-type": "text/csv", "x-amz-meta-a-b": "1", "x-amz-meta-a_b": "2", "x-amz-meta-hdi_isfolder": "true"}, Tags: map[string]string{"team": "a b"}}
	info, err := s.u.PutFile(s.Context(), ufs.Draft{Name: "f", Token: "t", Headers: &want}, nil)
	must(s, err, ufstest.Rename(s.Context(), s.u, "f", "g"))
	got, err := s.u.Headers(s.Context(), ufs.Object{Name: "g", Version: info.Version})
	if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
		s.Errorf("%v, %v", got, err)
	}
	s.put("tmp", "{}", nil)
	must(s, ufstest.Rename(s.Context(), s.u, "tmp", "a.json"))
	if kind := *s.owner.Blobs(s, "a.json")["a.json"].Properties.ContentType; kind != "application/json" {
		s.Errorf("a temporary file that has got its name has the type %s", kind)
	}
}

func testRights(s *scene) {
	s.owner.Put(s, "f", []byte("text"))
	readOnly := s.owner.SAS(s, sas.ContainerPermissions{Read: true, List: true})
	for given, reads := range map[[2]string]bool{
		{sasToken, "?" + readOnly}: true, {sasToken, strings.Replace(readOnly, "sp=rl", "sp=rwl", 1)}: false, {accountKey, "d3Jvbmc="}: false, {authType, "Anonymous"}: false,
	} {
		u := mount(s, "az://"+s.owner.Name, map[string]string{endpoint: s.options[endpoint], given[0]: given[1]})
		_, listing := u.Stat(s.Context(), "f")
		_, writing := u.PutFile(s.Context(), ufstest.Draft("g", ""), nil)
		ufstest.WantErrno(s, writing, syscall.EACCES)
		if said := fmt.Sprint(listing, writing); reads != (listing == nil) || strings.Contains(said, "sig=") {
			s.Errorf("with %s: %s", given[0], said)
		}
	}
	_, err := s.owner.SetAccessPolicy(s.Context(), &container.SetAccessPolicyOptions{Access: new(container.PublicAccessTypeContainer)})
	must(s, err)
	_, err = mount(s, "az://"+s.owner.Name, map[string]string{endpoint: s.options[endpoint]}).Stat(s.Context(), "f")
	must(s, err)
	_, err = mount(s, "az://missing", s.options).Stat(s.Context(), "f")
	if ufs.Errno(err) == syscall.ENOENT || !strings.Contains(fmt.Sprint(err), "no container missing") {
		s.Errorf("a missing container: %v", err)
	}
}
