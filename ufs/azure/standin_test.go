package azure

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"
)

// These tests have a store in memory answer what Azurite never does.

func mountInMemory(t *testing.T, serve http.HandlerFunc) *object.UFS {
	return mountOn(t, hostWith(nil), "az://c", pairs(endpoint+"=http://store.invalid/team "+sasToken+"=sv=1&sig=CANARY"), func(o *object.Options) {
		o.Transport, o.Retry = inMemory(serve), ufs.Retry{Attempts: 3, Base: time.Millisecond}
	})
}

func TestRefusals(t *testing.T) {
	for answer, want := range map[string]syscall.Errno{
		"503 ServerBusy": syscall.EAGAIN, "500 OperationTimedOut": syscall.ETIMEDOUT, "409 BlobArchived": syscall.EACCES, "412 LeaseIdMissing": syscall.EPERM,
		"403 AuthenticationFailed": syscall.EACCES, "404 BlobNotFound": syscall.ENOENT, "404 ": syscall.EIO, "412 ConditionNotMet": syscall.ESTALE,
	} {
		synctest.Test(t, func(t *testing.T) {
			u := mountInMemory(t, func(w http.ResponseWriter, r *http.Request) {
				status, code := 0, ""
				fmt.Sscan(answer, &status, &code)
				refuse(w, status, code)
				fmt.Fprintf(w, "<Error><Message>No right to %s</Message></Error>", strings.ReplaceAll(r.URL.String(), "&", "&amp;"))
			})
			_, err := ufstest.Read(t.Context(), u, "f", "e1:0x1", 0, 1)
			if ufs.Errno(err) != want || strings.Contains(err.Error(), "CANARY") {
				t.Errorf("%s: %v, want %v", answer, err, want)
			}
		})
	}
}

func TestPageOfAProxyIsNoEmptyContainer(t *testing.T) {
	_, err := mountInMemory(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>Sign in</html>") }).Stat(t.Context(), "f")
	ufstest.WantErrno(t, err, syscall.EIO)
}

// A move ends only when Azure has copied. The empty blob of a failed copy is removed, and the copy repeated.
func TestPendingCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var states []string // that the next HEADs of the target show
		copies := 0
		u := mountInMemory(t, func(w http.ResponseWriter, r *http.Request) {
			h := w.Header()
			h.Set("X-Ms-Copy-Id", "id")
			h.Set("Content-Type", "text/plain")
			switch {
			case r.Method == http.MethodPut:
				if !strings.Contains(r.Header.Get("X-Ms-Copy-Source"), "sig=") {
					t.Error("the source is not authorized")
				}
				copies++
				states = []string{"pending", "pending", []string{"failed", "success"}[copies-1]}
				h.Set("X-Ms-Copy-Status", "pending")
				h.Set("ETag", "0xE")
				w.WriteHeader(http.StatusAccepted)
			case r.Method == http.MethodDelete && strings.HasSuffix(r.URL.Path, "/to") && slices.Equal(states, []string{"failed"}):
				states = nil
				w.WriteHeader(http.StatusAccepted)
			case r.Method != http.MethodHead:
				t.Errorf("%s %s", r.Method, r.URL.Path)
			case strings.HasSuffix(r.URL.Path, "/from"):
				h.Set("ETag", "0x1")
				h.Set("Content-Length", "2000000")
			case states == nil:
				refuse(w, http.StatusNotFound, "BlobNotFound")
			default:
				states = states[min(1, len(states)-1):]
				h.Set("X-Ms-Copy-Status", states[0])
				h.Set("ETag", "0x"+states[0])
			}
		})
		info, err := u.MoveFile(t.Context(), ufs.Object{Name: "from", Version: "e2000000:0x1"}, ufs.Object{Name: "to"})
		if err != nil || copies != 2 || info.Version != "e2000000:0xsuccess" {
			t.Errorf("%+v, %v, after %d copies", info, err, copies)
		}
	})
}

func TestVersions(t *testing.T) {
	const first, second = "2026-01-01T00:00:00.0000001Z", "2026-01-02T00:00:00.0000001Z"
	u := mountInMemory(t, func(w http.ResponseWriter, r *http.Request) {
		if id := r.URL.Query().Get("versionid"); id != "" {
			w.Header().Set("ETag", map[string]string{first: `"0x1"`, second: `"0x2"`}[id])
			w.Header().Set("Content-Length", "1")
			io.WriteString(w, id[9:10])
			return
		}
		blob := "<Blob><Name>%s</Name>%s<Properties><Etag>%s</Etag><Content-Length>1</Content-Length></Properties></Blob>"
		fmt.Fprintf(w, "<EnumerationResults><Blobs>"+strings.Repeat(blob, 3)+"</Blobs></EnumerationResults>", "early", "", "0x0",
			"f", "<VersionId>"+first+"</VersionId>", "0x1", "f", "<VersionId>"+second+"</VersionId><IsCurrentVersion>true</IsCurrentVersion>", "0x2")
	})
	files := []ufs.Sought{{Object: ufs.Object{Name: "early", Version: "e1:0x0"}}, {Object: ufs.Object{Name: "f", Version: "e1:0x1"}}}
	unversioned, err := u.FindAndList(t.Context(), "", files, nil)
	if err != nil || unversioned != "" || !files[0].Readable || files[0].Lasting != "" {
		t.Fatalf("%+v, %s, %v", files, unversioned, err)
	}
	if got, err := ufstest.Read(t.Context(), u, "f", files[1].Lasting, 0, 1); string(got) != "1" {
		t.Errorf("the replaced version: %q, %v", got, err)
	}
	if _, _, err = u.ListAt(t.Context(), "", time.Now()); !strings.Contains(fmt.Sprint(err), "does not record when a blob was deleted") {
		t.Errorf("the past: %v", err)
	}
}
