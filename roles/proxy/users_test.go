package proxy

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/roles/proxy/s3api"
	"goosefs/test/clitest"
	"goosefs/test/pkitest"
	"goosefs/test/rolestest"
	"goosefs/test/wait"

	"github.com/minio/minio-go/v7/pkg/signer"
	"github.com/urfave/cli/v2"
)

// accesskey runs the command as a user.
func (s *stand) accesskey(user string, args ...string) (string, error) {
	var out bytes.Buffer
	app := clitest.WithoutHelp(&cli.App{
		Writer: &out, ExitErrHandler: func(*cli.Context, error) {},
		Commands: []*cli.Command{KeyCommand(func(*cli.Context) (*client.FS, error) { return s.cluster.ClientOf(user), nil })},
	})
	err := app.RunContext(s.t.Context(), append([]string{"goosefs", "accesskey"}, args...))
	return out.String(), err
}

func TestKeysAreIssuedAndRevoked(t *testing.T) {
	s := start(t, rolestest.Options{Permissions: true})
	s.do("PUT /bkt/k", "x").ok()
	out, err := s.accesskey("", "issue", "--json", "ann")
	s.must(err)
	s.must(json.Unmarshal([]byte(out), &s.key))
	presigned := signer.PreSignV4(*s.unsigned("GET /bkt/k", ""), s.key.ID, s.key.Secret, "", "anywhere", 3600)
	s.send(presigned).is(200, "x")
	s.send(s.unsigned("GET /bkt/k", "")).fails(s3api.AccessDenied)
	for code, key := range map[s3api.Code]client.AccessKey{s3api.SignatureDoesNotMatch: {ID: s.key.ID, Secret: "x"}, s3api.InvalidAccessKeyID: {ID: "NONE", Secret: s.key.Secret}} {
		other := *s
		other.key = key
		other.do("GET /bkt/k", "").fails(code)
	}
	if out, err := s.accesskey("", "list"); err != nil || !strings.Contains(out, s.key.ID+"  ann") || strings.Contains(out, s.key.Secret) {
		t.Errorf("list: %s%v", out, err)
	}
	for want, args := range map[string][]string{
		"not a superuser": {"ann", "issue", "root"}, "no access key": {"", "revoke", "NONE"}, "cannot be a user": {"", "issue", "a\nb"}, "wrong number": {"", "issue"},
	} {
		if _, err := s.accesskey(args[0], args[1:]...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", args, err)
		}
	}

	unfit := s.another(func(o *Options) { o.Client.Login.User = "ann" })
	unfit.do("GET /bkt/k", "").fails(s3api.ServiceUnavailable)
	if s.proxy.Ready(t.Context()) != nil || unfit.proxy.Ready(t.Context()) == nil {
		t.Error("only a proxy with the rights of a worker is ready")
	}

	_, err = s.accesskey("", "revoke", s.key.ID)
	s.must(err)
	wait.Until(s.t, "the key is refused", func() bool { return s.send(presigned).code() == s3api.InvalidAccessKeyID })
}

func TestProxyActsAsTheUserOfTheKey(t *testing.T) {
	s := start(t, rolestest.Options{Permissions: true})
	ann, bob, large := s.as("ann"), s.as("bob"), noise(1, blockSize)
	ann.do("PUT /bkt/k", "x").fails(s3api.AccessDenied)
	ann.do("PUT /hers", "").fails(s3api.AccessDenied)
	s.must(s.fs.Chmod(t.Context(), "/bkt", 0o777))
	for _, key := range []string{"d/open", "d/secret", "d/closed/k", "shared"} {
		ann.do("PUT /bkt/"+key, large).ok()
		ann.do("GET /bkt/"+key, "").is(200, large)
	}
	for path, mode := range map[string]uint32{"/bkt/d/secret": 0o600, "/bkt/d/closed": 0o700, "/bkt/shared": 0o666} {
		s.must(s.fs.Chmod(t.Context(), path, mode))
	}
	u := ann.upload("shared").add(1, "hers")
	bob.another(func(o *Options) { o.Client.Node = "elsewhere" }).do("GET /bkt/d/open", "").is(200, large)
	for _, line := range []string{
		"GET /bkt/d/secret", "GET /bkt/d/closed/k", "GET /bkt/d/closed/none", "GET /bkt?prefix=d/closed/", "GET /bkt?prefix=d/closed/none/", "GET /bkt",
		"PUT /bkt/d/open", "PUT /bkt/d/new/k", "PUT /bkt/d/new/", "DELETE /bkt/d/open", "POST /bkt/d/open?uploads", "DELETE /bkt",
		"GET " + u.target, "PUT " + u.target + "&partNumber=2", "DELETE " + u.target,
	} {
		bob.do(line, "").fails(s3api.AccessDenied)
	}
	(&upload{bob, u.target, u.parts}).complete().fails(s3api.AccessDenied)
	bob.do("PUT /bkt/stolen", "", "X-Amz-Copy-Source: bkt/d/secret").fails(s3api.AccessDenied)
	if a := bob.do("POST /bkt?delete", "<Delete><Object><Key>d/open</Key></Object></Delete>"); a.text("Code") != "AccessDenied" || bob.do("GET /bkt?uploads", "").text("Key") != "" {
		t.Errorf("bob deletes: %s", a.body)
	}
	bob.do("PUT /bkt/d/", "").ok()
	bob.do("PUT /bkt/shared", "his").ok()
	u.complete().ok()
	if a := bob.do("GET /bkt?delimiter=/", "").ok(); a.text("ID") != "ann" {
		t.Errorf("the owner: %s", a.body)
	}

	s.proxy.users.closeIf(func(c *userClient) bool { return c.requests == 0 }) // as after a while
	ann.do("GET /bkt/d/secret", "").is(200, large)
}

func TestTLS(t *testing.T) {
	authority, dir := pkitest.New(t), t.TempDir()
	folder := authority.Folder(pki.Worker, "w")
	optionsOf := func(network wire.Network, properties ...string) (Options, error) {
		c, _, err := conf.Load(conf.Input{Args: append(properties, "goosefs.security.unverified.networks=10.1.0.0/16"), Role: conf.RoleProxy})
		if err != nil {
			t.Fatal(err)
		}
		return FromConf(c, client.Config{Network: network})
	}
	if _, err := optionsOf(wire.TCP{}, certificateProperty+"="+dir); err == nil {
		t.Error("an empty folder is taken")
	}
	s := start(t, rolestest.Options{})
	s.must(authority.Files(pki.Worker, "own", 0).Write(dir))
	off, _ := optionsOf(wire.TCP{})
	optional, _ := optionsOf(wire.NewTLS(wire.TCP{}, folder, wire.Optional, nil))
	required, _ := optionsOf(wire.NewTLS(wire.TCP{}, folder, wire.Required, nil))
	own, err := optionsOf(wire.TCP{}, certificateProperty+"="+dir)
	s.must(err)
	if off.Certificate != nil || off.Plain != nil || optional.Certificate == nil || optional.Plain != nil {
		t.Error("TLS is required, or there is none")
	}
	data := noise(2, blockSize+1)
	for name, o := range map[string]Options{"w": required, "own": own} {
		for from, want := range map[string]bool{"127.0.0.1": true, "10.1.0.1": true, "10.2.0.1": false} {
			if o.Plain(netip.MustParseAddr(from)) != want {
				t.Errorf("%s: plain text from %s is not %t", name, from, want)
			}
		}
		secured := s.another(func(to *Options) { to.Certificate, to.Plain = o.Certificate, func(netip.Addr) bool { return false } })
		secured.do("GET /", "").fails(s3api.AccessDenied)
		https := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} // the certificates name no host
		defer https.CloseIdleConnections()
		for _, r := range []*http.Request{secured.signed("PUT /bkt/k", data), secured.signed("GET /bkt/k", "")} {
			r.URL.Scheme = "https"
			response, err := https.RoundTrip(r)
			s.must(err)
			got, _ := io.ReadAll(response.Body)
			if response.Body.Close(); response.StatusCode != 200 || r.Method == "GET" && string(got) != data || response.TLS.PeerCertificates[0].Subject.CommonName != name {
				t.Errorf("%s by %s: %s", r.Method, name, response.Status)
			}
		}
	}
}
