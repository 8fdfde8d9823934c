package wire_test

import (
	"crypto/tls"
	"strings"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/test/pkitest"
)

// vouched is the network of alice, for whom worker/w vouches.
func vouched(t *testing.T, a pkitest.Authority) *wire.TLS {
	text, err := a.Folder(pki.Worker, "w").Load().Vouch("alice", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	voucher, err := a.ParseVoucher(text, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	n := wire.NewTLS(wire.TCP{}, pkitest.Folder(t, pki.Files{pki.AuthorityFile: pki.EncodeCertificates(a.Authorities...)}), wire.Required, nil)
	n.Voucher = func() *tls.Certificate { return voucher }
	return n
}

func TestRevocationOfAHostEndsTheConnectionsOfItsUsers(t *testing.T) {
	a := pkitest.New(t)
	server := wire.NewTLS(wire.TCP{}, a.Folder(pki.Master, "m"), wire.Required, nil)
	conn := connectTo(t, vouched(t, a), serveMirror(t, server))
	if got := whoAmI(t, conn); got != "is alice of worker/w" {
		t.Fatal(got)
	}
	server.Revoke(pki.Revoked{{Role: pki.Worker, User: "w"}: time.Now()})
	if got := whoAmI(t, conn); !strings.HasPrefix(got, "error") {
		t.Errorf("after the revocation: %s", got)
	}
}

// A client of release 0.7 shows its voucher only if the server chooses this protocol.
func TestServerChoosesTheProtocolOfVouchers(t *testing.T) {
	server := wire.NewTLS(wire.TCP{}, pkitest.New(t).Folder(pki.Master, "m"), wire.Required, nil)
	conn, err := tls.Dial("tcp", serveMirror(t, server), &tls.Config{NextProtos: []string{"goosefs-voucher", "h2"}, InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got := conn.ConnectionState().NegotiatedProtocol; got != "goosefs-voucher" {
		t.Errorf("it chooses %q", got)
	}
}
