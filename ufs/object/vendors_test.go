package object

import (
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs"

	"github.com/minio/minio-go/v7/pkg/encrypt"
)

func TestAmazonsEndpointIsKept(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		endpoint, region string
		dualStack        bool
		want             string
	}{
		{"s3.eu-west-1.amazonaws.com", "eu-west-1", false, "s3.eu-west-1.amazonaws.com"},
		{"s3.eu-west-1.amazonaws.com:8443", "", false, "s3.eu-west-1.amazonaws.com:8443"},
		{"s3.xx-new-9.amazonaws.com", "xx-new-9", false, "s3.xx-new-9.amazonaws.com"},
		{"s3.dualstack.eu-west-1.amazonaws.com", "eu-west-1", false, "s3.dualstack.eu-west-1.amazonaws.com"},
		{"s3-accelerate.amazonaws.com", "eu-west-1", false, "s3-accelerate.amazonaws.com"},
		{"s3.us-east-1.amazonaws.com", "eu-west-1", false, "s3.eu-west-1.amazonaws.com"},
		{"s3.amazonaws.com", "eu-west-1", false, "s3.eu-west-1.amazonaws.com"},
		{"s3.amazonaws.com", "eu-west-1", true, "s3.dualstack.eu-west-1.amazonaws.com"},
	} {
		b, asked := standin.New(standin.Store("amazon")), ""
		u := mountStandIn(t, roundTripper(func(r *http.Request) (*http.Response, error) { // nothing is dialed
			asked = r.URL.Host
			return b.RoundTrip(r)
		}), "amazon", func(o *Options) { o.Endpoint, o.Region, o.DualStack = test.endpoint, test.region, test.dualStack })
		if _, err := u.Stat(t.Context(), ""); err != nil || asked != test.want {
			t.Errorf("%+v: %s was asked, %v", test, asked, err)
		}
	}
}

func TestDirectoryWithAnArchiveTierIsNotMoved(t *testing.T) {
	t.Parallel()
	b := standin.New(standin.Store("amazon"))
	u := mountStandIn(t, b, "amazon")
	b.Put("d/a", []byte("a"), "X-Amz-Storage-Class", "INTELLIGENT_TIERING")
	b.Put("d/z", []byte("z"), "X-Amz-Storage-Class", "INTELLIGENT_TIERING", "X-Amz-Archive-Status", "ARCHIVE_ACCESS")
	ufstest.WantErrno(t, u.MoveDir(t.Context(), "d", "e", nil), syscall.EACCES)
	if b.Asked(standin.Copy) != 0 {
		t.Errorf("%d copies were tried", b.Asked(standin.Copy))
	}
	b.Put("d/z", []byte("z"), "X-Amz-Storage-Class", "INTELLIGENT_TIERING")
	noError(t, u.MoveDir(t.Context(), "d", "e", nil))
	wantKeys(t, b, "d/a d/z e/a e/z")
}

func TestVersioningThatIsTurnedOnUnderAMount(t *testing.T) {
	t.Parallel()
	for _, profile := range []string{"cos", "oss"} {
		b := standin.New(standin.Store(profile))
		u := mountStandIn(t, b, profile)
		putText(t, u, "first", "", "ours")
		b.EnableVersioning()
		b.Put("report", []byte("theirs"))
		_, err := u.PutFile(t.Context(), ufstest.Draft("report", ""), []byte("ours"))
		ufstest.WantErrno(t, err, syscall.EEXIST)
	}
}

func TestEachWriteHasTheContextOfKMS(t *testing.T) {
	t.Parallel()
	kms, err := encrypt.NewSSEKMS("key", map[string]string{"team": "a"})
	noError(t, err)
	b := standin.New(standin.Store("amazon"))
	b.Refuse = func(r standin.Request) *standin.Refusal {
		if (r.Op == standin.Put || r.Op == standin.Copy || r.Op == standin.Begin) && r.Header.Get(encrypt.SseEncryptionContext) == "" {
			return &standin.Refusal{Status: http.StatusForbidden, Code: "AccessDenied"}
		}
		return nil
	}
	u := mountStandIn(t, b, "amazon", func(o *Options) { o.Encryption = kms })
	f := putText(t, u, "f", putText(t, u, "f", "", "first").Version, "second")
	moved, err := u.MoveFile(t.Context(), f, ufs.Object{Name: "g"})
	noError(t, err, fillUpload(t, u, ufstest.Draft("g", moved.Version), []byte("third"))())
}

// Two faults of Ceph 16: it must not be asked for a range of a key with a percent sign, and it calls a lost upload an internal error.
func TestFaultsOfCeph(t *testing.T) {
	t.Parallel()
	b := standin.New(standin.Store("generic"))
	u := mountStandIn(t, roundTripper(func(r *http.Request) (*http.Response, error) {
		answer, err := b.RoundTrip(r)
		switch op := standin.Parse(r).Op; {
		case op == standin.Part && r.Header.Get("X-Amz-Copy-Source") != "":
			t.Error("the gateway has crashed")
		case op == standin.Complete && answer.StatusCode == http.StatusNotFound:
			answer.StatusCode = http.StatusInternalServerError
			answer.Body = io.NopCloser(strings.NewReader("<Error><Code>InternalError</Code><Message>This multipart completion is already in progress</Message></Error>"))
		}
		answer.Header.Set("X-Amz-Request-Id", "tx000001")
		return answer, err
	}), "generic")
	data := ufstest.Bytes(2 * standin.LeastPart)
	f := putText(t, u, "100%", "", string(data))
	appended := ufstest.BeginSplicing(t, u, f.Name, f.Version).Splice(f, data, 0, len(data)).Write([]byte("more"))
	appended.Land()
	appended.Check(u)

	lost := ufstest.BeginSplicing(t, u, "g", "").Write(data)
	noError(t, lost.Finish(), u.Cancel(t.Context(), lost.Draft, lost.Upload))
	_, err := u.Complete(t.Context(), lost.Draft, lost.Upload, lost.Receipt)
	ufstest.WantErrno(t, err, syscall.ENOENT)
}
