package wire_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/test/pkitest"
	"goosefs/test/wait"
)

// closed is the network of a master's host in a closed cluster without a token.
func closed(t *testing.T, files pki.Files) *wire.TLS {
	files[pki.MastersFile] = []byte("m1:9200\n")
	return wire.NewTLS(wire.TCP{}, pkitest.Folder(t, files), wire.Automatic, nil)
}

func TestOnlyConnectionsToWorkersWithoutATokenLeaveTLS(t *testing.T) {
	a := pkitest.New(t)
	automatic, required := closed(t, a.Files(pki.Master, "m", 0)), wire.NewTLS(wire.TCP{}, a.Folder(pki.Master, "m"), wire.Required, nil)
	for name, c := range map[string]struct {
		client, server wire.Network
		bare           bool
	}{
		"to a worker":           {automatic, automatic, true},
		"to a master":           {wire.ToMasters(automatic), automatic, false},
		"a client with a token": {required, automatic, false},
		"a server with a token": {automatic, required, false},
	} {
		addr := serveMirror(t, c.server)
		conn, err := c.client.Dial(t.Context(), addr)
		if err != nil {
			t.Fatal(name, err)
		}
		conn.Close()
		if _, bare := conn.(*net.TCPConn); bare != c.bare {
			t.Errorf("%s: %T", name, conn)
		}
		if who := whoAmI(t, connectTo(t, c.client, addr)); !strings.Contains(who, "master/m") {
			t.Errorf("%s: the caller %s", name, who)
		}
	}
}

func TestRevocationEndsAConnectionInTheClear(t *testing.T) {
	a := pkitest.New(t)
	server := closed(t, a.Files(pki.Master, "m", 0))
	addr := serveMirror(t, server)
	conn := connectTo(t, closed(t, a.Files(pki.Worker, "w", 0)), addr)
	if who := whoAmI(t, conn); !strings.Contains(who, "worker/w") {
		t.Fatal(who)
	}
	server.Revoke(pki.Revoked{{Role: pki.Worker, User: "w"}: time.Now()})
	wait.Until(t, "the worker is refused", func() bool { return strings.Contains(whoAmI(t, conn), "is revoked") })
	if roles := server.RolesOf("w"); roles != nil {
		t.Errorf("still connected as %v", roles)
	}
}

// While a master or worker is down, another user of its host may listen in its place.
func TestClosedHostDialsNoServerWithoutProof(t *testing.T) {
	a, addr := pkitest.New(t), serveMirror(t, wire.TCP{})
	checked := func(err error) *wire.TLS {
		n := closed(t, a.Files(pki.Master, "m", 0))
		n.CheckWorker = func(context.Context, net.Conn) error { return err }
		return n
	}
	halfWritten := a.Files(pki.Master, "m", 0)
	delete(halfWritten, pki.KeyFile)
	for want, n := range map[string]wire.Network{
		"is ":                                wire.NewTLS(wire.TCP{}, a.Folder(pki.Master, "m"), wire.Automatic, nil), // not closed yet
		"is":                                 checked(nil),
		"is not known otherwise: eve has it": checked(errors.New("eve has it")),
		"has no certificate of the cluster":  wire.ToMasters(checked(nil)),
		"has no certificate yet":             closed(t, halfWritten),
		"this host has no certificate yet":   closed(t, pki.Files{}),
	} {
		if got := whoAmI(t, connectTo(t, n, addr)); !strings.Contains(got, want) || strings.HasPrefix(got, "error") != (len(want) > len("is ")) {
			t.Errorf("%s, want %q", got, want)
		}
	}
}
