package wire_test

import (
	"crypto/tls"
	"strings"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/pki/pkitest"
	"goosefs/wire"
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
	n := wire.NewTLS(wire.TCP{}, pkitest.Folder(t, pki.Files{pki.AuthorityFile: pki.EncodeCertificates(a.Authorities...)}), true, nil)
	n.Voucher = func() *tls.Certificate { return voucher }
	return n
}

func TestRevocationOfAHostEndsTheConnectionsOfItsUsers(t *testing.T) {
	a := pkitest.New(t)
	server := wire.NewTLS(wire.TCP{}, a.Folder(pki.Master, "m"), true, nil)
	conn := connectTo(t, vouched(t, a), serveMirror(t, server))
	if got := whoAmI(t, conn); got != "is alice of worker/w" {
		t.Fatal(got)
	}
	server.Revoke(pki.Revoked{{Role: pki.Worker, User: "w"}: time.Now()})
	if got := whoAmI(t, conn); !strings.HasPrefix(got, "error") {
		t.Errorf("after the revocation: %s", got)
	}
}

func TestOlderServerIsShownNoVoucher(t *testing.T) {
	a := pkitest.New(t)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{*a.Folder(pki.Master, "m").Load().Own}, NextProtos: []string{"h2"}, ClientAuth: tls.RequestClientCert,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	shown := make(chan int, 1)
	go func() {
		if conn, err := l.Accept(); err == nil {
			defer conn.Close()
			conn.Write([]byte{0})
			shown <- len(conn.(*tls.Conn).ConnectionState().PeerCertificates)
		}
	}()
	conn, err := vouched(t, a).Dial(t.Context(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if n := <-shown; n != 0 {
		t.Errorf("it was shown %d certificates", n)
	}
}
