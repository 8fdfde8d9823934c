package wiretest

import (
	"errors"
	"syscall"
	"testing"

	"goosefs/internal/client"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
)

// listFor lists a directory as the console does.
func listFor(t *testing.T, network wire.Network, master string, visitor auth.Identity, dir string) ([]client.PageEntry, error) {
	f, err := client.New(client.Config{Masters: []string{master}, Network: network, Login: auth.Login{Scheme: auth.SIMPLE, User: superuser}, Visitor: &visitor})
	must(t, err)
	defer f.Close()
	for _, err := range f.List(t.Context(), dir, client.StatOptions{}) {
		if err == nil {
			t.Error("a stream is opened for a visitor")
		}
	}
	_, entries, err := f.ListPage(t.Context(), dir, client.PageOptions{Most: 10})
	return entries, err
}

func TestOnlyMastersCallForVisitors(t *testing.T) {
	s := newSecured(t, true)
	user := func(name string) auth.Identity {
		return auth.Identity{User: name, Peer: name, Proof: auth.ByCertificate, Limited: true}
	}
	master := s.as(pki.Master, "m")
	if entries, err := listFor(t, master, s.address(0), user("alice"), "/alice"); err != nil || len(entries) != 1 {
		t.Errorf("for alice: %v, %v", entries, err)
	}
	denied(t, "for bob", second(listFor(t, master, s.address(0), user("bob"), "/alice")))
	denied(t, "for nobody", second(listFor(t, master, s.address(0), auth.Identity{}, "/alice")))
	for name, network := range map[string]wire.Network{"bob": s.as(pki.Client, "bob"), "a worker": s.as(pki.Worker, "w"), "unverified": s.memory.Host("10.1.0.1")} {
		if _, err := listFor(t, network, s.address(0), user("alice"), "/alice"); !errors.Is(err, syscall.ENOKEY) {
			t.Errorf("%s calls for alice: %v", name, err)
		}
	}
}
