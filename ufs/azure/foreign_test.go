package azure

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"path"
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
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/lease"
)

// These tests are about blobs that other programs have made.

func putWithMetadata(t *testing.T, owner azurite.Container, name string, pairs ...string) {
	metadata := map[string]*string{}
	for pair := range slices.Chunk(pairs, 2) {
		metadata[pair[0]] = &pair[1]
	}
	_, err := owner.NewBlockBlobClient(name).Upload(t.Context(), streaming.NopCloser(strings.NewReader("")), &blockblob.UploadOptions{Metadata: metadata})
	must(t, err)
}

func objectAt(t *testing.T, u *object.UFS, name string) ufs.Object {
	info, err := u.Stat(t.Context(), name)
	must(t, err)
	return ufs.Object{Name: name, Version: info.Version}
}

// The mount has no proxy, which would change the case of headers.
func TestMetadataOfOthers(t *testing.T) {
	server := azurite.Start(t)
	t.Parallel()
	ctx, owner := t.Context(), server.Container(t)
	u := mount(t, "az://"+owner.Name, map[string]string{connectionString: server.ConnectionString()})
	const date = "2020-02-02T01:00:00+01:00"
	for _, name := range []string{"renamed", "chmod", "small", "large", "d/f"} {
		putWithMetadata(t, owner, name, "SourceSystem", "erp", "mtime", date)
	}
	putWithMetadata(t, owner, "d", "hdi_isfolder", "true", "SourceSystem", "erp")
	putWithMetadata(t, owner, "old", "goosefs_token", "t", "mtime", "1580601600.000000000", "mode", "33261") // of release 0.6
	old, err := u.Headers(ctx, objectAt(t, u, "old"))
	if must(t, err); old.Fields["x-amz-meta-mtime"] != "1580601600.000000000" {
		t.Errorf("a blob of release 0.6 has %v", old)
	}

	must(t, ufstest.Rename(ctx, u, "renamed", "moved"), ufstest.Rename(ctx, u, "old", "kept"), ufstest.Rename(ctx, u, "d", "e"))
	for _, o := range []ufs.Object{objectAt(t, u, "chmod"), {Name: "e"}} {
		_, err := u.ReplaceAttributes(ctx, o, ufs.Attributes{Mode: 0o750, HasMode: true})
		must(t, err)
	}
	small, large := ufstest.Draft("small", objectAt(t, u, "small").Version), ufstest.Draft("large", objectAt(t, u, "large").Version)
	small.Edit, large.Edit = true, true
	_, err = u.PutFile(ctx, small, []byte("new"))
	must(t, err)
	upload, err := u.Begin(ctx, large)
	must(t, err)
	parts, err := u.Fill(ctx, large.Name, upload)
	must(t, err)
	_, err = parts.Write([]byte("new"))
	must(t, err)
	receipt, err := parts.Finish(ctx)
	must(t, err)
	_, err = u.Complete(ctx, large, upload, receipt)
	must(t, err)
	_, err = u.PutFile(ctx, ufs.Draft{Name: "proxied", Token: "t", Headers: &ufs.Headers{Fields: map[string]string{"x-amz-meta-mtime": "1580601600.5"}}}, nil)
	must(t, err)

	theirs := "<SourceSystem>erp<"
	for name, wanted := range map[string][]string{
		"moved": {theirs, date}, "e/f": {theirs, date}, "chmod": {theirs, "<mode>0100750<"}, "e": {theirs, "<mode>16872<"}, "small": {theirs}, "large": {theirs},
		"kept": {"<mtime>2020-02-02T00:00:00Z<"}, "proxied": {"<mtime>2020-02-02T00:00:00.5Z<"},
	} {
		answer, err := http.Get(owner.URL() + "?restype=container&comp=list&include=metadata&maxresults=1&prefix=" + name + "&" + owner.SAS(t, writersRights()))
		must(t, err)
		listing, err := io.ReadAll(answer.Body)
		must(t, err, answer.Body.Close())
		for _, want := range wanted {
			if !bytes.Contains(listing, []byte(want)) {
				t.Errorf("%s lacks %s: %s", name, want, listing)
			}
		}
	}
}

// lake refuses blocks for a file that was made through the Data Lake API, as Microsoft's list of known issues says.
type lake struct {
	next    http.Handler
	refused map[string][]string // the kinds of requests, by name
	failing atomic.Value        // the method of a request for a hidden blob that fails
}

func (l *lake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	name, comp := path.Base(r.URL.Path), r.URL.Query().Get("comp")
	switch {
	case r.Method == http.MethodPut && slices.Contains(l.refused[name], comp):
		refuse(w, http.StatusConflict, "BlobOperationNotSupported")
	case r.Method == l.failing.Load() && ufs.IsStaged(name):
		refuse(w, http.StatusInternalServerError, "InternalError")
	default:
		l.next.ServeHTTP(w, r)
	}
}

func TestFilesOfTheDataLakeAreRewritten(t *testing.T) {
	server := azurite.Start(t)
	t.Parallel()
	ctx, owner, both := t.Context(), server.Container(t), []string{"block", "blocklist"}
	l := &lake{next: proxyTo(server), refused: map[string][]string{"f": both, "conflict": both, "canceled": both, "repeated": both, "late": {"blocklist"}}}
	front := httptest.NewServer(l)
	t.Cleanup(front.Close)
	u := mountOn(t, hostWith(nil), "az://"+owner.Name, map[string]string{endpoint: front.URL + "/" + azurite.Account, sasToken: owner.SAS(t, writersRights()), transfers().PartSize: "5MB"},
		func(o *object.Options) { o.Retry = ufs.Retry{Attempts: 2, Base: time.Millisecond} })
	fill := func(name string, data []byte) *ufstest.Splicing {
		w := ufstest.BeginSplicing(t, u, name, objectAt(t, u, name).Version).Write(data)
		must(t, w.Finish())
		return w
	}
	complete := func(w *ufstest.Splicing) error {
		_, err := u.Complete(ctx, w.Draft, w.Upload, w.Receipt)
		return err
	}
	for name := range l.refused {
		owner.Put(t, name, []byte("old"))
	}
	large := ufstest.Bytes(5<<20 + 1)
	must(t, complete(fill("f", large)))

	w := fill("conflict", []byte("new"))
	owner.Put(t, "conflict", []byte("theirs"))
	ufstest.WantErrno(t, complete(w), syscall.EEXIST)

	ufstest.WantErrno(t, complete(fill("late", []byte("new"))), syscall.ENOENT) // so the caller begins anew
	must(t, complete(fill("late", []byte("new"))))

	canceled, repeated := fill("canceled", []byte("new")), fill("repeated", []byte("new"))
	for method, w := range map[string]*ufstest.Splicing{http.MethodHead: canceled, http.MethodDelete: repeated} {
		l.failing.Store(method)
		_ = complete(w) // it leaves its hidden blob
	}
	l.failing.Store("")
	must(t, u.Cancel(ctx, canceled.Draft, canceled.Upload), complete(repeated))

	want := map[string]string{"f": string(large), "conflict": "theirs", "late": "new", "canceled": "old", "repeated": "new"}
	for name := range owner.Blobs(t, "") {
		if got := string(owner.Get(t, name)); got != want[name] {
			t.Errorf("%s has %.20q, want %.20q", name, got, want[name])
		}
		delete(want, name)
	}
	if len(want) > 0 {
		t.Errorf("%q are gone", slices.Collect(maps.Keys(want)))
	}
}

// What Azure would refuse stops a move before its first copy, and a file before it is acknowledged.
func testObstacles(s *scene) {
	ctx := s.Context()
	for _, name := range []string{"leased/a", "leased/z", "snapshot/a", "snapshot/z", "tagged/a", "tagged/z", "dotted/a", "dotted/z."} {
		s.owner.Put(s, name, nil)
	}
	holder, err := lease.NewBlobClient(s.owner.NewBlobClient("leased/z"), nil)
	must(s, err)
	_, leasing := holder.AcquireLease(ctx, -1, nil)
	_, snapshot := s.owner.NewBlobClient("snapshot/z").CreateSnapshot(ctx, nil)
	_, tagging := s.owner.NewBlobClient("tagged/z").SetTags(ctx, map[string]string{"team": "a"}, nil)
	must(s, leasing, snapshot, tagging)
	for dir, want := range map[string]string{"leased": "a lease", "snapshot": "a snapshot", "dotted": "end in a dot"} {
		if err := s.u.MoveDir(ctx, dir, "to", nil); !ufs.Refused(err) || !strings.Contains(err.Error(), want) {
			s.Errorf("%s: %v", dir, err)
		}
	}
	writer := mount(s, "az://"+s.owner.Name, map[string]string{endpoint: s.options[endpoint], sasToken: s.owner.SAS(s, writersRights())})
	if err := writer.MoveDir(ctx, "tagged", "to", nil); !strings.Contains(fmt.Sprint(err), "Get Blob Tags was refused: grant the role Storage Blob Data Owner, or a SAS with t") {
		s.Errorf("without the right to tags: %v", err)
	}
	for _, h := range []ufs.Headers{{Tags: map[string]string{"owner": "a@example.org"}}, {Fields: map[string]string{"x-amz-meta-city": "Köln"}}} {
		ufstest.WantErrno(s, s.u.CheckHeaders(ctx, "f", h), syscall.EINVAL)
	}
	must(s, s.u.CheckHeaders(ctx, "f", ufs.Headers{Tags: map[string]string{"owner": "a"}}))
	s.wantBlobs("dotted/a dotted/z. leased/a leased/z snapshot/a snapshot/z tagged/a tagged/z")
	must(s, s.u.MoveDir(ctx, "tagged", "to", nil))
}
