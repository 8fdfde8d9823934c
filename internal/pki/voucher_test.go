package pki

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"
)

func TestVouchers(t *testing.T) {
	now := time.Now()
	ours, theirs := must(NewAuthority(now)).Credentials(), must(NewAuthority(now)).Credentials()
	vouch := func(of *Credentials, host Name, user string, at time.Time) []*x509.Certificate {
		return must(ParseCertificates(must(must(must(of.NewFiles(host, now, Life)).Parse()).Vouch(user, at))))
	}
	worker, master, gone := Name{Worker, "w"}, Name{Master, "m"}, Name{Mount, "gone"}
	good, revoked := vouch(ours, worker, "alice", now), vouch(ours, gone, "alice", now)
	ours.Revoked = Revoked{gone: now}
	for name, c := range map[string]struct {
		chain []*x509.Certificate
		want  string
	}{
		"of a worker":         {good, "alice of worker/w"},
		"of a master":         {vouch(ours, master, "jörg m", now), "jörg m of master/m"},
		"of a mount":          {vouch(ours, Name{Mount, "c"}, "alice", now), "alice of mount/c"},
		"of a mount of 0.6":   {vouch(ours, Name{Client, "root"}, "alice", now), "alice of client/root"},
		"of a user":           {vouch(ours, Name{Client, "bob"}, "alice", now), "vouches for nobody"},
		"of a revoked host":   {revoked, "is revoked"},
		"of another cluster":  {vouch(theirs, worker, "alice", now), "of another authority"},
		"with another's host": {[]*x509.Certificate{good[0], vouch(ours, master, "bob", now)[1]}, "is not signed by master/m"},
		"of a voucher":        {append([]*x509.Certificate{good[0]}, good...), "must name one role"},
		"without a host":      {good[:1], "this is no voucher"},
		"without a user":      {vouch(ours, worker, "", now), "names no user"},
		"expired":             {vouch(ours, worker, "alice", now.Add(-2*voucherLife)), "check the clocks"},
		"early":               {vouch(ours, worker, "alice", now.Add(2*voucherLife)), "check the clocks"},
	} {
		v, err := ours.VerifyVoucher(c.chain, now)
		got := v.User + " of " + v.Host.String()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %q", name, got, c.want)
		}
	}
	if name, err := ours.Verify(good, x509.ExtKeyUsageClientAuth, now); err == nil {
		t.Errorf("a voucher passes for the certificate of %s", name)
	}
	if _, err := ours.Vouch("alice", now); err == nil {
		t.Error("credentials without a certificate vouch")
	}
}
