package auth

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/test/memnet"
	"goosefs/test/pkitest"
)

func visitorFrom(ip string) VisitorConn {
	return VisitorConn{Local: &net.TCPAddr{IP: net.ParseIP("10.0.0.1"), Port: 9201}, Remote: &net.TCPAddr{IP: net.ParseIP(ip), Port: 40000}}
}

func open(permissions bool, network wire.Network) *Desk {
	d := NewDesk(DeskRules{Superusers: Superusers{User: "admin"}, Permissions: always(permissions)}, network)
	d.Open("http://m1:9201/")
	return d
}

func ticketOf(t *testing.T, link string, err error) string {
	t.Helper()
	ticket, ok := strings.CutPrefix(link, "http://m1:9201/login#")
	if err != nil || !ok {
		t.Fatal(link, err)
	}
	return ticket
}

func TestLifeOfALogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, here := open(true, nil), visitorFrom("10.0.0.2")
		ticket := func() string {
			link, err := d.Link(Identity{User: "bob"}, nil)
			return ticketOf(t, link, err)
		}
		first, late := ticket(), ticket()
		if _, err := d.Admit(first, here); err != ErrNoLogin {
			t.Errorf("a ticket as a session: %v", err)
		}
		session, err := d.Login(first, here)
		if v, refused := d.Admit(session, here); err != nil || refused != nil || v.User != "bob" || !v.LoggedIn || v.SeesAll {
			t.Errorf("%+v, %v, %v", v, err, refused)
		}
		if _, err := d.Admit(session, visitorFrom("10.0.0.3")); err != ErrNoLogin {
			t.Errorf("from another host: %v", err)
		}
		time.Sleep(LinkLife)
		for name, ticket := range map[string]string{"used": first, "expired": late, "a session": session, "none": ""} {
			if _, err := d.Login(ticket, here); err != ErrBadLink {
				t.Errorf("%s: %v", name, err)
			}
		}
		time.Sleep(SessionLife - LinkLife)
		if _, err := d.Admit(session, here); err != ErrNoLogin {
			t.Errorf("an old session: %v", err)
		}
	})
}

// ownConn is a connection from this process.
func ownConn(t *testing.T) VisitorConn {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return VisitorConn{Local: conn.RemoteAddr().(*net.TCPAddr), Remote: conn.LocalAddr().(*net.TCPAddr)}
}

func TestOnlyAnOwnerNeedsNoLogin(t *testing.T) {
	d, own := open(true, nil), ownConn(t)
	if _, err := d.Admit("", own); err != ErrNoLogin {
		t.Errorf("the servers' user at a shared master: %v", err)
	}
	d.rules.OwnerOnly = true
	if v, err := d.Admit("", own); err != nil || v.User != "admin" || v.LoggedIn || !v.SeesAll {
		t.Errorf("the owner: %+v, %v", v, err)
	}
	if _, err := d.Admit("", visitorFrom("10.0.0.2")); err != ErrNoLogin {
		t.Errorf("another host: %v", err)
	}
}

func TestSessionStaysWithItsUser(t *testing.T) {
	d := open(true, nil)
	link, err := d.Link(Identity{User: "bob", Proof: ByKernel}, nil)
	session, _ := d.Login(ticketOf(t, link, err), ownConn(t))
	if _, err := d.Admit(session, ownConn(t)); err != nil {
		t.Errorf("on another connection: %v", err)
	}
	if _, err := d.Admit(session, visitorFrom("127.0.0.1")); err != ErrNoLogin {
		t.Errorf("from the same address, and not of this user: %v", err)
	}
}

func TestWhoGetsIn(t *testing.T) {
	for _, c := range []struct {
		permissions bool
		login       *Identity
		want        string
	}{
		{want: "no login"},
		{login: &Identity{User: "bob", Proof: ByCertificate}, want: "all"},
		{permissions: true, want: "no login"},
		{permissions: true, login: &Identity{User: "admin"}, want: "all"},
		{permissions: true, login: &Identity{User: "bob"}, want: "some"},
		{login: &Identity{User: "bob", Proof: ByKernel, Limited: true}, want: "some"},
		{login: &Identity{User: "admin", Proof: ByCertificate}, want: "all"},
		{login: &Identity{User: "bob", Limited: true}, want: "no link"},
	} {
		d, session, got := open(c.permissions, nil), "", "some"
		var link string
		var refused error
		if c.login != nil {
			link, refused = d.Link(*c.login, nil)
			_, ticket, _ := strings.Cut(link, "#")
			session, _ = d.Login(ticket, visitorFrom("10.0.0.2"))
		}
		switch v, err := d.Admit(session, visitorFrom("10.0.0.2")); {
		case errors.Is(refused, syscall.EPERM):
			got = "no link"
		case err == ErrNoLogin:
			got = "no login"
		case v.SeesAll:
			got = "all"
		}
		if got != c.want {
			t.Errorf("%+v, as %+v: %s", c, c.login, got)
		}
	}
}

func TestRevocationEndsALogin(t *testing.T) {
	authority := pkitest.New(t)
	network := wire.NewTLS(memnet.New().Host("m1"), authority.Folder(pki.Master, "m1"), wire.Required, nil)
	d, here := open(false, network), visitorFrom("10.0.0.2")
	link, err := d.Link(Identity{User: "bob", Proof: ByCertificate}, authority.Folder(pki.Client, "bob").Load().Own.Leaf)
	session, _ := d.Login(ticketOf(t, link, err), here)
	if _, err := d.Admit(session, here); err != nil {
		t.Fatal(err)
	}
	network.Revoke(pki.Revoked{pki.Name{Role: pki.Client, User: "bob"}: time.Now().Add(time.Minute)})
	if _, err := d.Admit(session, here); err != ErrNoLogin {
		t.Error(err)
	}
}

func TestLimitsOfLinks(t *testing.T) {
	d := NewDesk(DeskRules{Permissions: always(true)}, nil)
	if _, err := d.Link(Identity{}, nil); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("without a console: %v", err)
	}
	d.Open("http://m1:9201/")
	for range 3 * mostOfUser {
		d.Link(Identity{User: "bob"}, nil)
	}
	if len(d.mu.grants) != mostOfUser {
		t.Errorf("one user has %d links", len(d.mu.grants))
	}
	for i := range mostOfAll {
		d.addLocked(grant{id: Identity{User: fmt.Sprint(i)}, until: time.Now().Add(time.Hour)})
	}
	if _, err := d.Link(Identity{User: "ann"}, nil); !errors.Is(err, syscall.EBUSY) {
		t.Errorf("one more than all: %v", err)
	}
}

func always(on bool) func() bool { return func() bool { return on } }
