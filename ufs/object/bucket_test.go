package object

import (
	"fmt"
	"net/http"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/test/standin"
	"goosefs/test/ufstest"
	"goosefs/ufs"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

func TestFailuresPassOrAreFinal(t *testing.T) {
	t.Parallel()
	for refusal, final := range map[standin.Refusal]bool{
		{Status: 400, Code: "KMS.ThrottlingException"}: false,
		{Status: 400, Code: "ExpiredToken"}:            false,
		{Status: 403, Code: "SecurityTokenExpired"}:    false,
		{Status: 400, Code: "UserNetworkTooSlow"}:      false,
		{Status: 409, Code: "PathConflict"}:            false,
		{Status: 503, Code: "SlowDown"}:                false,
		{Status: 400, Code: "KMS.DisabledException"}:   true,
		{Status: 400, Code: "InvalidStorageClass"}:     true,
		{Status: 409, Code: "FileImmutable"}:           true,
		{Status: 405, Code: "MethodNotAllowed"}:        true,
		{Status: 403, Code: "AccessDenied"}:            true,
	} {
		for _, op := range []standin.Op{standin.Head, standin.Put, standin.Delete} {
			if op == standin.Head && refusal.Status > http.StatusForbidden && refusal.Status < 500 {
				continue // not said of a lookup
			}
			synctest.Test(t, func(t *testing.T) {
				b := standin.New(standin.Store("amazon"))
				u := mountStandIn(t, b, "amazon", func(o *Options) { o.Credentials = credentials.NewStaticV4("id", "secret", "token") })
				f := putText(t, u, "f", "", "old")
				b.Refuse = func(r standin.Request) *standin.Refusal {
					if r.Op == op || op == standin.Head && r.Op == standin.Get {
						return &refusal
					}
					return nil
				}
				_, err := u.PutFile(t.Context(), ufstest.Draft(f.Name, f.Version), []byte("old"))
				if op == standin.Delete {
					err = u.RemoveFiles(t.Context(), []ufs.Object{f})[0]
				}
				if ufs.Refused(err) != final || ufs.Retryable(err) == final {
					t.Errorf("%s, %+v: %v", op, refusal, err)
				}
			})
		}
	}
}

// countedKeys gives a new session token each time.
type countedKeys struct{ given int }

func (k *countedKeys) IsExpired() bool { return false }

func (k *countedKeys) Retrieve() (credentials.Value, error) {
	k.given++
	return credentials.Value{AccessKeyID: "id", SecretAccessKey: "secret", SessionToken: fmt.Sprint(k.given), SignerType: credentials.SignatureV4}, nil
}

func (k *countedKeys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

func TestKeysThatExpireAtAHeadAreRenewed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := standin.New(standin.Store("amazon"))
		b.Refuse = func(r standin.Request) *standin.Refusal {
			if r.Header.Get("X-Amz-Security-Token") == "1" {
				return &standin.Refusal{Status: http.StatusBadRequest, Code: "ExpiredToken"}
			}
			return nil
		}
		putText(t, mountStandIn(t, b, "amazon", func(o *Options) { o.Credentials = credentials.New(&countedKeys{}) }), "f", "", "text")
	})
}

// fillUpload begins an upload and sends its bytes. It returns the call that completes it.
func fillUpload(t *testing.T, u *UFS, d ufs.Draft, data []byte) (complete func() error) {
	t.Helper()
	upload, err := u.Begin(t.Context(), d)
	noError(t, err)
	w, err := u.Fill(t.Context(), d.Name, upload)
	noError(t, err)
	_, err = w.Write(data)
	noError(t, err)
	receipt, err := w.Finish(t.Context())
	noError(t, err)
	return func() error {
		_, err := u.Complete(t.Context(), d, upload, receipt)
		return err
	}
}

func TestOvertakenUploadBeginsAnew(t *testing.T) {
	t.Parallel()
	b := standin.New(standin.Store("amazon"))
	u := mountStandIn(t, b, "amazon")
	d := ufstest.Draft("f", putText(t, u, "f", "", "old").Version)
	complete := fillUpload(t, u, d, []byte("new"))
	b.Delete("f")
	ufstest.WantErrno(t, complete(), syscall.ENOENT)
	if b.Uploads() != 0 {
		t.Error("the useless upload stays")
	}
	noError(t, fillUpload(t, u, d, []byte("new"))())
	wantKeys(t, b, "f")
}

func TestOneWriteASecondForAKey(t *testing.T) {
	t.Parallel()
	for profile, throttled := range map[string]int{"r2": 0, "generic": 1} {
		synctest.Test(t, func(t *testing.T) {
			b := standin.New(standin.Store("r2"))
			u := mountStandIn(t, b, profile)
			var last ufs.Object
			for i := range 20 {
				last = putText(t, u, fmt.Sprint("f", i), "", "text")
			}
			if b.Throttled() != throttled || b.Asked(standin.Put) != 21+throttled {
				t.Errorf("%s: %d PUTs, of which %d were throttled", profile, b.Asked(standin.Put), b.Throttled())
			}
			if profile == "r2" {
				putText(t, u, last.Name, last.Version, "again")
				if b.Throttled() != 0 {
					t.Error("a file was rewritten too soon")
				}
			}
		})
	}
}

func TestPausedTestSparesAnotherProgramsWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := standin.New(standin.Rules{}) // which ignores conditions
		time.AfterFunc(usualWriteInterval/2, func() { b.Put("f", []byte("theirs")) })
		putText(t, mountStandIn(t, b, "r2"), "f", "", "ours")
		if got := string(b.Objects()["f"].Data); got != "theirs" {
			t.Errorf("the object has %q", got)
		}
	})
}

func TestTestsWithoutAVerdictEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, seen := standin.New(standin.Store("amazon")), map[string]bool{}
		b.Refuse = func(r standin.Request) *standin.Refusal {
			if r.Op == standin.Put && seen[r.Key] {
				return &standin.Refusal{Status: http.StatusInternalServerError, Code: "InternalError"}
			}
			seen[r.Key] = r.Op == standin.Put
			return nil
		}
		u := mountStandIn(t, b, "generic")
		for i := range 10 {
			putText(t, u, fmt.Sprint("f", i), "", "text")
		}
		if got := b.Asked(standin.Put); got != 10+mostTests {
			t.Errorf("%d PUTs", got)
		}
	})
}
