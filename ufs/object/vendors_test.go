package object

import (
	"net/http"
	"syscall"
	"testing"

	"goosefs/test/standin"
	"goosefs/ufs"
	"goosefs/ufs/ufstest"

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
