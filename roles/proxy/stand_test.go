package proxy

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/wire/auth"
	"goosefs/roles/proxy/s3api"
	"goosefs/test/rolestest"

	"github.com/minio/minio-go/v7/pkg/signer"
)

func TestMain(m *testing.M) {
	rolestest.UseSmallJournals()
	m.Run()
}

// stand is a cluster over a folder with the bucket "bkt", a proxy on the host of its first worker, and a key of the superuser. Requests are
// signed by minio-go.
type stand struct {
	t       *testing.T
	cluster *rolestest.Cluster
	fs      *client.FS
	proxy   *Proxy
	address string
	key     client.AccessKey
	http    *http.Client
}

const blockSize = 2 << 20

func start(t *testing.T, o rolestest.Options, changes ...func(*Options)) *stand {
	t.Parallel()
	o.Masters, o.Workers, o.BlockSize, o.Auth.Scheme = cmp.Or(o.Masters, 1), cmp.Or(o.Workers, 1), blockSize, auth.SIMPLE
	s := &stand{t: t, cluster: rolestest.Start(t, o), http: &http.Client{Transport: &http.Transport{DisableCompression: true}}}
	t.Cleanup(s.http.CloseIdleConnections)
	s.fs = s.cluster.Client()
	s.must(os.Mkdir(s.stored(""), 0o755))
	return s.another(changes...).as(auth.ProcessUser())
}

// another is the same with a proxy of its own.
func (s stand) another(changes ...func(*Options)) *stand {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	config := s.cluster.ClientConfig(client.Config{Node: rolestest.WorkerName(0), Login: s.cluster.Login("")})
	o := Options{Client: config, Timeout: 3 * rolestest.Patience, lookFor: rolestest.Patience}
	for _, change := range changes {
		change(&o)
	}
	s.proxy, err = Serve(l, o)
	s.must(err)
	s.t.Cleanup(func() {
		s.http.CloseIdleConnections()
		s.proxy.Close()
	})
	s.address = l.Addr().String()
	return &s
}

// as is the same with a new key of a user.
func (s stand) as(user string) *stand {
	var err error
	s.key, err = s.fs.IssueAccessKey(s.t.Context(), user)
	s.must(err)
	return &s
}

func (s *stand) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// stored is where the store has a key of the bucket.
func (s *stand) stored(key string) string { return filepath.Join(s.cluster.Root, "bkt", key) }

// store is all that the store has in the bucket, once it has followed. Directories end with a slash.
func (s *stand) store() map[string]string {
	s.t.Helper()
	s.must(s.fs.Flush(s.t.Context(), "/", nil))
	all := map[string]string{}
	s.must(fs.WalkDir(os.DirFS(s.stored("")), ".", func(key string, d fs.DirEntry, err error) error {
		if err != nil || key == "." {
			return err
		}
		if d.IsDir() {
			all[key+"/"] = ""
			return nil
		}
		data, err := os.ReadFile(s.stored(key))
		all[key] = string(data)
		return err
	}))
	return all
}

// cached is how many bytes the workers hold.
func (s *stand) cached() (bytes int64) {
	workers, err := s.fs.Workers(s.t.Context())
	s.must(err)
	for _, w := range workers {
		bytes += w.Tiers[0].Used
	}
	return bytes
}

func noise(seed byte, n int) string {
	data := make([]byte, n)
	rand.NewChaCha8([32]byte{seed}).Read(data)
	return string(data)
}

type answer struct {
	t      *testing.T
	asked  string
	status int
	header http.Header
	body   string
}

// unsigned is a request such as "GET /bkt/key", with headers such as "Range: bytes=0-1".
func (s *stand) unsigned(line, body string, headers ...string) *http.Request {
	method, target, _ := strings.Cut(line, " ")
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.address+target, strings.NewReader(body))
	s.must(err)
	r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	return r
}

func (s *stand) signed(line, body string, headers ...string) *http.Request {
	return signer.SignV4(*s.unsigned(line, body, headers...), s.key.ID, s.key.Secret, "", "anywhere")
}

func (s *stand) do(line, body string, headers ...string) answer {
	s.t.Helper()
	return s.send(s.signed(line, body, headers...))
}

func (s *stand) send(r *http.Request) answer {
	s.t.Helper()
	response, err := s.http.Do(r)
	return s.answerOf(r, response, err)
}

func (s *stand) answerOf(r *http.Request, response *http.Response, err error) answer {
	s.t.Helper()
	a := answer{t: s.t, asked: fmt.Sprintf("%s %.80s", r.Method, r.URL.RequestURI())}
	if err == nil {
		defer response.Body.Close()
		var body bytes.Buffer
		_, err = io.Copy(&body, response.Body)
		a.status, a.header, a.body = response.StatusCode, response.Header, body.String()
	}
	if err != nil {
		s.t.Errorf("%s: %v", a.asked, err)
	}
	return a
}

func (a answer) code() s3api.Code {
	var e errorResult
	xml.Unmarshal([]byte(a.body), &e) // what is no error has no code
	return e.Code
}

func (a answer) ok() answer {
	a.t.Helper()
	if a.status/100 != 2 || a.code() != "" {
		a.t.Errorf("%s: %d %.400s", a.asked, a.status, a.body)
	}
	return a
}

func (a answer) is(status int, body string) answer {
	a.t.Helper()
	if a.status != status || a.body != body {
		a.t.Errorf("%s: %d with %d bytes %.300q, want %d with %d bytes %.40q", a.asked, a.status, len(a.body), a.body, status, len(body), body)
	}
	return a
}

func (a answer) fails(code s3api.Code) {
	a.t.Helper()
	if a.status != code.Status() || a.code() != code {
		a.t.Errorf("%s: %d %.400q, want %s", a.asked, a.status, a.body, code)
	}
}

func (a answer) has(headers ...string) answer {
	a.t.Helper()
	for _, h := range headers {
		if name, value, _ := strings.Cut(h, ": "); a.header.Get(name) != value {
			a.t.Errorf("%s: %s is %q, want %q", a.asked, name, a.header.Get(name), value)
		}
	}
	return a
}

func (a answer) etag() string { return a.header.Get("ETag") }

// texts are those of all elements with one of some names, in their order.
func (a answer) texts(names ...string) (texts []string) {
	for d := xml.NewDecoder(strings.NewReader(a.body)); ; {
		token, err := d.Token()
		if err != nil {
			return texts
		}
		if start, is := token.(xml.StartElement); is && strings.Contains(" "+strings.Join(names, " ")+" ", " "+start.Name.Local+" ") {
			var text string
			d.DecodeElement(&text, &start)
			texts = append(texts, text)
		}
	}
}

func (a answer) text(name string) string { return strings.Join(a.texts(name), " ") }

// upload is a multipart upload of a key.
type upload struct {
	*stand
	target string
	parts  string // as they are named in the end
}

func (s *stand) upload(key string, headers ...string) *upload {
	s.t.Helper()
	return &upload{stand: s, target: "/bkt/" + key + "?uploadId=" + s.do("POST /bkt/"+key+"?uploads", "", headers...).ok().text("UploadId")}
}

func (u *upload) add(number int, body string, headers ...string) *upload {
	u.t.Helper()
	a := u.do(fmt.Sprintf("PUT %s&partNumber=%d", u.target, number), body, headers...).ok()
	u.parts += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", number, cmp.Or(a.etag(), a.text("ETag")))
	return u
}

func (u *upload) complete(headers ...string) answer {
	u.t.Helper()
	return u.do("POST "+u.target, "<CompleteMultipartUpload>"+u.parts+"</CompleteMultipartUpload>", headers...)
}
