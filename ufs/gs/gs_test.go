package gs

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"goosefs/test/costest"
	"goosefs/test/ufstest"
	"goosefs/ufs"
	"goosefs/ufs/object"
	"goosefs/ufs/object/keys"

	"github.com/minio/minio-go/v7/pkg/signer"
)

// standIn is the XML API as Google's documents describe it, the service of tokens, and the metadata service, on loopback. It keeps its objects
// in a server of package costest.
type standIn struct {
	*httptest.Server
	t          *testing.T
	store      *costest.Server
	conditions atomic.Int32 // writes that had one
	status     atomic.Int32 // not 0: the answer to each request for a token
}

func start(t *testing.T) *standIn {
	s := &standIn{t: t, store: costest.Start(t)}
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	return s
}

func (s *standIn) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key, ofBucket := strings.CutPrefix(r.URL.Path, "/"+s.store.Bucket+"/")
	if !ofBucket {
		s.giveToken(w, r)
		return
	}
	hmac := strings.HasPrefix(r.Header.Get("Authorization"), "AWS4-HMAC-SHA256 Credential=GOOG1/")
	if !hmac && r.Header.Get("Authorization") != "Bearer of-user" {
		costest.Refuse(w, http.StatusUnauthorized, "AuthenticationRequired", "")
		return
	}
	if wrong := unknown(r, hmac); wrong != "" {
		s.t.Errorf("%s %s: %s", r.Method, r.URL, wrong)
		costest.Refuse(w, http.StatusBadRequest, "NotImplemented", wrong)
		return
	}
	_, there := s.store.Get(key)
	if r.Header.Get("X-Goog-If-Generation-Match") == "0" {
		s.conditions.Add(1)
		r.Header.Set("X-Cos-Forbid-Overwrite", "true")
	}
	keys.RenameOptions(r.Header, "X-Goog-", "X-Amz-")
	r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	r.Host, r.URL.Path, r.URL.RawPath = s.store.Bucket+".cos.localhost", "/"+key, ""
	r.URL.Host = r.Host
	answer := httptest.NewRecorder()
	s.store.ServeHTTP(answer, signer.SignV4(*r, s.store.ID, s.store.Secret, "", "auto"))
	w.Header().Set("X-Guploader-Uploadid", "test")
	switch {
	case answer.Code == http.StatusConflict:
		costest.Refuse(w, http.StatusPreconditionFailed, "PreconditionFailed", "")
	case r.Method == http.MethodDelete && !there && !r.URL.Query().Has("uploadId"):
		costest.Refuse(w, http.StatusNotFound, "NoSuchKey", "")
	default:
		answer.Header().Del("X-Cos-Request-Id")
		keys.RenameOptions(answer.Header(), "X-Amz-", "X-Goog-")
		if there && r.Method == http.MethodHead {
			answer.Header().Set("X-Goog-Storage-Class", "ARCHIVE")
		}
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		w.Write(answer.Body.Bytes())
	}
}

// unknown says what the XML API would not understand of a request.
func unknown(r *http.Request, hmac bool) string {
	query := r.URL.Query()
	for name := range r.Header {
		switch {
		case strings.HasPrefix(name, "X-Goog-") && hmac, strings.HasPrefix(name, "X-Amz-") && !hmac, strings.HasPrefix(name, "X-Cos-"):
			return "a header of another protocol: " + name
		case strings.HasSuffix(name, "-Storage-Class") && r.Header.Get(name) != "ARCHIVE":
			return "another class than that of all objects here"
		case strings.HasSuffix(name, "-Copy-Source") && query.Has("uploadId"):
			return "a copy into a part"
		case name == "X-Goog-If-Generation-Match" && (query.Has("uploadId") || query.Has("uploads")):
			return "a condition of an upload in parts"
		case strings.HasPrefix(name, "If-") && r.Method != http.MethodGet && r.Method != http.MethodHead:
			return "a condition by ETag on a write"
		}
	}
	if query.Has("delete") {
		return "a removal of many keys"
	}
	return ""
}

func (s *standIn) giveToken(w http.ResponseWriter, r *http.Request) {
	of := ""
	switch {
	case s.status.Load() != 0:
		w.WriteHeader(int(s.status.Load()))
		return
	case r.FormValue("refresh_token") == "refresh":
		of = "user"
	case strings.Count(r.FormValue("assertion"), ".") == 2:
		of = "account"
	case r.Header.Get("Metadata-Flavor") == "Google" && strings.HasSuffix(r.URL.Path, "/default/token"):
		of = "instance"
	default:
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"access_token":"of-%s","token_type":"Bearer","expires_in":3600}`, of)
}

// file writes credentials whose tokens come from the stand-in.
func (s *standIn) file(a account) string {
	a.TokenURL = s.URL + "/token"
	path := filepath.Join(s.t.TempDir(), "application_default_credentials.json")
	text, err := json.Marshal(a)
	if err == nil {
		err = os.WriteFile(path, text, 0o600)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return path
}

func (s *standIn) user() string {
	return s.file(account{Type: "authorized_user", RefreshToken: "refresh"})
}

func (s *standIn) fixture(given map[string]string) ufstest.Fixture {
	given[endpoint], given[transfers().PartSize] = s.URL, "5MB"
	opt, err := configure("gs://"+s.store.Bucket+"/a set", given, keys.Elsewhere, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	opt.WriteInterval = 0 // this stand-in has no such limit
	u, err := object.New(opt)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { u.Close() })
	return ufstest.Fixture{
		UFS: u, Modeless: true,
		Put:    func(_ testing.TB, name string, data []byte) { s.store.Put("a set/"+name, data) },
		Mkdir:  func(_ testing.TB, name string) { s.store.Put("a set/"+name+"/", nil) },
		Remove: func(_ testing.TB, name string) { s.store.Remove("a set/" + name) },
	}
}

func TestSuite(t *testing.T) {
	ufstest.Run(t, func(t *testing.T) ufstest.Fixture {
		s := start(t)
		return s.fixture(map[string]string{keyFile: s.user()})
	})
}

func TestChanger(t *testing.T) {
	var conditions atomic.Int32
	t.Cleanup(func() {
		if conditions.Load() == 0 {
			t.Error("no write had x-goog-if-generation-match")
		}
	})
	ufstest.RunChanger(t, func(t *testing.T) ufstest.Fixture {
		s := start(t)
		t.Cleanup(func() { conditions.Add(s.conditions.Load()) })
		return s.fixture(map[string]string{keyFile: s.user()})
	})
}

// With an HMAC key a write has no condition, so the name is compared first.
func TestHMAC(t *testing.T) {
	f := start(t).fixture(map[string]string{hmacID: "GOOG1", hmacSecret: "s"})
	changer := f.UFS.(ufs.Changer)
	if _, err := changer.PutFile(t.Context(), ufs.Draft{Name: "mine", Token: "t-1", Size: 1}, []byte("a")); err != nil {
		t.Fatal(err)
	}
	f.Put(t, "theirs", []byte("other"))
	_, err := changer.PutFile(t.Context(), ufs.Draft{Name: "theirs", Token: "t-2", Size: 1}, []byte("b"))
	ufstest.WantErrno(t, err, syscall.EEXIST)
	if info, err := f.UFS.Stat(t.Context(), "theirs"); err != nil || info.Size != 5 {
		t.Errorf("the other's object: %+v, %v", info, err)
	}
}

// The process's tokens do not go to an endpoint that a mount names.
func TestOwnEndpoint(t *testing.T) {
	s := start(t)
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", s.user())
	if _, err := s.fixture(map[string]string{}).UFS.Stat(t.Context(), ""); ufs.Errno(err) != syscall.EACCES || !strings.Contains(err.Error(), "no keys were found") {
		t.Error(err)
	}
}

// No request is sent to the store here, and the host is in no cloud: only the stand-in is asked.
func TestTokens(t *testing.T) {
	s := start(t)
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	own := keyFile + "=" + s.file(account{Type: "service_account", Email: "a@b", Key: string(text)}) + " "
	env, instance := "GOOGLE_APPLICATION_CREDENTIALS="+s.user()+" ", "GCE_METADATA_HOST="+s.Listener.Addr().String()+" "
	for _, test := range []struct {
		with   string
		status int32
		want   string
	}{
		{"", 0, "none"},
		{own + env + instance, 0, "of-account"},
		{env + instance, 0, "of-user"},
		{"CLOUDSDK_CONFIG=" + filepath.Dir(s.user()), 0, "of-user"},
		{instance, 0, "of-instance"},
		{env + instance + authType + "=COMPUTE_ENGINE", 0, "of-instance"},
		{own + authType + "=UNAUTHENTICATED", 0, "none"},
		{env + instance + endpoint + "=http://" + google, 0, "none"},
		{env + instance + endpoint + "=" + google + ".example.org", 0, "none"},
		{instance, http.StatusNotFound, "none"},
		{instance, http.StatusServiceUnavailable, "later"},
		{own, http.StatusServiceUnavailable, "later"},
		{env, http.StatusServiceUnavailable, "later"},
		{own, http.StatusBadRequest, "answered 400"},
		{instance + authType + "=SERVICE_ACCOUNT_JSON_KEYFILE", 0, "no such credentials"},
		{authType + "=ACCESS_TOKEN_PROVIDER", 0, "none of"},
		{keyFile + "=" + s.file(account{Type: "external_account"}), 0, "want JSON"},
		{hmacID + "=a", 0, "one is missing"},
		{own + hmacID + "=a " + hmacSecret + "=b", 0, "remove one"},
		{"fs.gs.encryption.key=a", 0, "about security"},
		{"fs.gs.auth.impersonation.service.account=a", 0, "about security"},
	} {
		t.Run("", func(t *testing.T) {
			t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", "")
			t.Setenv("GCE_METADATA_HOST", "")
			t.Setenv("CLOUDSDK_CONFIG", t.TempDir())
			s.status.Store(test.status)
			given := map[string]string{}
			for word := range strings.FieldsSeq(test.with) {
				if name, value, _ := strings.Cut(word, "="); strings.Contains(name, ".") {
					given[name] = value
				} else {
					t.Setenv(name, value)
				}
			}
			r := &http.Request{Header: http.Header{"Authorization": {"none"}}}
			opt, err := configure("gs://b", given, keys.Elsewhere, nil)
			if err == nil {
				err = opt.Dialect.Request(r)
			}
			got := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
			if ufs.Retryable(err) {
				got = "later"
			} else if err != nil {
				got = err.Error()
			}
			if got != test.want && !(strings.Contains(test.want, " ") && strings.Contains(got, test.want)) {
				t.Errorf("%s: %s", test.with, got)
			}
		})
	}
}

// Objects of the class ARCHIVE need no restoring.
func TestArchive(t *testing.T) {
	s := start(t)
	f := s.fixture(map[string]string{keyFile: s.user()})
	f.Put(t, "old", []byte("x"))
	if info, err := f.UFS.Stat(t.Context(), "old"); err != nil || info.Archived {
		t.Errorf("%+v, %v", info, err)
	}
}
