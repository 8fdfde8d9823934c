package daemon

import (
	"crypto/tls"
	"os"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/test/pkitest"
)

func TestWhomAHostVouchesFor(t *testing.T) {
	for uid, want := range map[int]string{0: "", os.Geteuid(): "", 1999999999: "1999999999"} {
		if got := vouchedName(uid); got != want {
			t.Errorf("user %d is %q, want %q", uid, got, want)
		}
	}
}

func TestVoucherOutlastsARestartOfTheHost(t *testing.T) {
	t.Parallel()
	authority := pkitest.New(t)
	for age, want := range map[time.Duration]bool{2 * voucherKept: true, 24 * time.Hour: false} {
		then := time.Now().Add(-age)
		host, err := authority.Files(pki.Worker, "h", 48*time.Hour).Parse()
		if err != nil {
			t.Fatal(err)
		}
		text, _ := host.Vouch("alice", then)
		old, err := tls.X509KeyPair(text, text)
		if err != nil {
			t.Fatal(err)
		}
		v := &voucher{folder: pkitest.Folder(t, pki.Files{pki.AuthorityFile: pki.EncodeCertificates(authority.Credentials.Authorities...)}), trusted: func(int) bool { return true }}
		v.mu.held, v.mu.got = &old, then
		if got := v.get() != nil; got != want {
			t.Errorf("after %v: shown=%v", age, got)
		}
	}
}
