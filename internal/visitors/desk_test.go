package visitors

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
	"goosefs/internal/pki/pkitest"
	"goosefs/wire"
	"goosefs/wire/auth"
)

func from(ip string) Conn {
	return Conn{Local: &net.TCPAddr{IP: net.ParseIP("10.0.0.1"), Port: 9201}, Remote: &net.TCPAddr{IP: net.ParseIP(ip), Port: 40000}}
}

func open(gate auth.Options, permissions bool, network wire.Network) *Desk {
	gate.Superuser = "admin"
	d := NewDesk(gate, Rules{Permissions: always(permissions)}, network)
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
		d, here := open(auth.Options{NoKernel: true}, true, nil), from("10.0.0.2")
		ticket := func() string {
			link, err := d.Link(auth.Identity{User: "bob"}, nil)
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
		if _, err := d.Admit(session, from("10.0.0.3")); err != ErrNoLogin {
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

// A firewall may admit more hosts to the web port than to the port for calls.
func TestLoginWithoutAccessChecks(t *testing.T) {
	d, here := NewDesk(auth.Options{NoKernel: true}, Rules{Permissions: always(false), Login: true}, nil), from("10.0.0.2")
	d.Open("http://m1:9201/")
	if _, err := d.Admit("", here); err != ErrNoLogin {
		t.Errorf("without a login: %v", err)
	}
	link, err := d.Link(auth.Identity{User: "bob"}, nil)
	session, err := d.Login(ticketOf(t, link, err), here)
	if v, refused := d.Admit(session, here); err != nil || refused != nil || !v.SeesAll {
		t.Errorf("%+v, %v, %v", v, err, refused)
	}
}

func TestWhoGetsIn(t *testing.T) {
	for _, c := range []struct {
		permissions, secured bool
		login                *auth.Identity
		want                 string
	}{
		{want: "all"},
		{permissions: true, want: "no login"},
		{secured: true, want: "no login"},
		{permissions: true, login: &auth.Identity{User: "admin"}, want: "all"},
		{permissions: true, login: &auth.Identity{User: "bob"}, want: "some"},
		{login: &auth.Identity{User: "bob", Proof: auth.ByKernel, Limited: true}, want: "some"},
		{secured: true, login: &auth.Identity{User: "admin", Proof: auth.ByCertificate}, want: "all"},
		{secured: true, login: &auth.Identity{User: "bob", Limited: true}, want: "no link"},
	} {
		d, session, got := open(auth.Options{NoKernel: true}, c.permissions, nil), "", "some"
		var link string
		var refused error
		if c.login != nil {
			link, refused = d.Link(*c.login, nil)
			_, ticket, _ := strings.Cut(link, "#")
			session, _ = d.Login(ticket, from("10.0.0.2"))
		}
		switch v, err := d.Admit(session, from("10.0.0.2")); {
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
	network := wire.NewTLS(wire.NewMemory().Host("m1"), authority.Folder(pki.Master, "m1"), wire.Required, nil)
	d, here := open(auth.Options{NoKernel: true}, false, network), from("10.0.0.2")
	link, err := d.Link(auth.Identity{User: "bob", Proof: auth.ByCertificate}, authority.Folder(pki.Client, "bob").Load().Own.Leaf)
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
	d := NewDesk(auth.Options{NoKernel: true}, Rules{Permissions: always(true)}, nil)
	if _, err := d.Link(auth.Identity{}, nil); !errors.Is(err, syscall.ENOENT) {
		t.Errorf("without a console: %v", err)
	}
	d.Open("http://m1:9201/")
	for range 3 * mostOfUser {
		d.Link(auth.Identity{User: "bob"}, nil)
	}
	if len(d.mu.grants) != mostOfUser {
		t.Errorf("one user has %d links", len(d.mu.grants))
	}
	for i := range mostOfAll {
		d.addLocked(grant{id: auth.Identity{User: fmt.Sprint(i)}, until: time.Now().Add(time.Hour)})
	}
	if _, err := d.Link(auth.Identity{User: "ann"}, nil); !errors.Is(err, syscall.EBUSY) {
		t.Errorf("one more than all: %v", err)
	}
}

func always(on bool) func() bool { return func() bool { return on } }
