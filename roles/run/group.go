package run

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"
)

const (
	retryEvery = 200 * time.Millisecond // between two looks at the ticket
	dialWithin = 5 * time.Second        // for each name of the hub's host
)

var errLeft = errors.New("it has left the job: it was killed, or cannot be reached")

// Options say which group a host joins.
type Options struct {
	Placement
	Meeting
	Token string     // a new one; that of the first host becomes the group's
	Slots <-chan int // those of this host, each once, as its tasks arrive
	Busy  bool       // the server has its cache already, so no group can be formed with it
	Say   func(format string, args ...any)
}

// Meeting says where the hosts of a job look for each other.
type Meeting struct {
	Topic   string        // tells apart the groups of one job
	Dir     string        // for the ticket; all hosts see the same files there
	Timeout time.Duration // for all hosts to join
}

func (o Options) ticketFile() string {
	return filepath.Join(o.Dir, digest(o.Job+"\x00"+o.Topic)+".token")
}

func (o Options) advice() string {
	return fmt.Sprintf("Every host must run the same goosefs run, share the folder %s (--job-dir), and reach %s by TCP on any port. "+
		"--join-timeout waits longer, and --standalone gives each host a cache of its own", o.Dir, cmp.Or(o.First, o.Name(0)))
}

// Group is the hosts of a job, as one of them sees it. It is for one goroutine at a time.
type Group struct {
	Token   string   // the job's secret
	Address string   // of this host, as the others reach it; empty in a group of one
	Hosts   []string // their names in messages
	Host    int      // index in Hosts

	hub     *peer // nil in a group of one
	stopHub func()
}

func groupOfOne(token string) *Group {
	return &Group{Token: token, Hosts: []string{"this host"}, stopHub: func() {}}
}

// Join returns when all slots of the job have joined. If the hosts cannot form a group, and the job may do without, it says so and returns a
// group of one. A job of one slot uses neither the network nor the folder.
func Join(ctx context.Context, o Options) (*Group, error) {
	g := groupOfOne(o.Token)
	if o.Size == 1 {
		return g, nil
	}
	stop := Announce(o.Say, "waiting up to %s for the job's other hosts", o.Timeout)
	w, err := g.meet(ctx, o)
	if stop(); err == nil && w.Failure != "" {
		err = errors.New(w.Failure)
	}
	if err == nil && len(w.Busy) == 0 && len(w.Slots) > 1 {
		g.Address, g.Host, g.Hosts = w.Address, w.Host, nil
		for _, slot := range w.Slots {
			g.Hosts = append(g.Hosts, o.Name(slot))
		}
		return g, nil
	}
	g.Close()
	switch {
	case err != nil && (!o.Optional && !o.Busy || ctx.Err() != nil):
		return nil, err
	case err != nil:
		o.Say("%s: %v", Apart, err)
	case len(w.Busy) == len(w.Slots) && len(w.Slots) > 1:
		o.Say("each host uses the cache that an earlier run has there, so files that one writes may reach the others only through the source")
	case len(w.Slots) > 1:
		o.Say("%s: an earlier run has its cache on %s", Apart, o.names(w.Busy))
	}
	return groupOfOne(o.Token), nil
}

// Apart begins the message for a job whose hosts form no group.
const Apart = "each host has its own cache"

// meet claims this host's slots, and returns the hub's answer.
func (g *Group) meet(ctx context.Context, o Options) (w welcome, err error) {
	slots, err := g.connect(ctx, o)
	if err != nil {
		return w, err
	}
	// The hub answers within its own limit, unless it hangs.
	waiting, cancel := context.WithTimeout(ctx, o.Timeout+claimWithin)
	defer cancel()
	defer context.AfterFunc(waiting, func() { g.hub.Close() })()
	answered := make(chan error, 1)
	go func() { answered <- g.hub.receive(&w) }()
	for {
		for _, slot := range slots {
			g.hub.send(memberMessage{Claim: &claim{slot, o.Size, o.Busy}}) // a failure shows as the answer
		}
		select {
		case slot := <-o.Slots:
			slots = []int{slot}
		case err := <-answered:
			if err != nil {
				err = cmp.Or(ctx.Err(), fmt.Errorf("%s: %w", o.Name(0), errLeft))
			}
			return w, err
		}
	}
}

// connect reaches the hub, and returns the slots that have arrived meanwhile. With slot 0 it starts the hub. Otherwise it reads the ticket anew
// for each attempt, since that may be the one of a killed job.
func (g *Group) connect(ctx context.Context, o Options) (slots []int, err error) {
	find := func() (ticket, error) { return readTicket(o.ticketFile()) }
	for end := time.Now().Add(o.Timeout); ; {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(retryEvery):
		case slot := <-o.Slots:
			if slots = append(slots, slot); slot == 0 {
				own, stop, err := startHub(o)
				if err != nil {
					return nil, err
				}
				own.Hosts, g.stopHub = []string{"127.0.0.1"}, stop
				find = func() (ticket, error) { return own, nil }
			}
		}
		if len(o.Slots) > 0 {
			continue
		}
		t, err := find()
		if err == nil {
			if g.hub, err = dial(ctx, t); err == nil {
				g.Token = t.Token
				return slots, nil
			}
		}
		switch {
		case time.Now().Before(end):
		case errors.Is(err, os.ErrNotExist):
			return nil, fmt.Errorf("%s, the first host, did not start the job within %s. %s", o.Name(0), o.Timeout, o.advice())
		default:
			return nil, fmt.Errorf("cannot join %s, the first host, within %s: %w. %s", o.Name(0), o.Timeout, err, o.advice())
		}
	}
}

// dial tries the names of the hub's host in order, and returns the error of the first.
func dial(ctx context.Context, t ticket) (*peer, error) {
	config, first := tlsConfig(t.Token)
	if first != nil {
		return nil, first
	}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialWithin}, Config: config}
	for _, host := range t.Hosts {
		conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(t.Port)))
		if err == nil {
			return newPeer(conn), nil
		}
		first = cmp.Or(first, err)
	}
	return nil, cmp.Or(first, errors.New("it has no address"))
}

// call sends a message to the hub, and waits for the answer. The group is unusable after an error.
func (g *Group) call(ctx context.Context, message, answer any) error {
	defer context.AfterFunc(ctx, func() { g.hub.Close() })()
	if g.hub.send(message) == nil && g.hub.receive(answer) == nil {
		return nil
	}
	return cmp.Or(ctx.Err(), fmt.Errorf("%s: %w", g.Hosts[0], errLeft))
}

// Exchange ends a step, in which this host has found value or failed with err. It returns when every host has done the same, or has left the
// job. The values are by host, and zero for hosts that have left. The error is err, or else that of the first host that failed or left.
func Exchange[T any](ctx context.Context, g *Group, value T, err error) ([]T, error) {
	if g.hub == nil {
		return []T{value}, err
	}
	encoded, errEncode := json.Marshal(value)
	own := entry{Value: encoded}
	if err = cmp.Or(err, errEncode); err != nil {
		own.Failure = err.Error()
	}
	var entries []entry
	err = cmp.Or(err, g.call(ctx, memberMessage{Entry: own}, &entries))
	values := make([]T, len(g.Hosts))
	for host, e := range entries {
		if e.Value != nil {
			err = cmp.Or(err, json.Unmarshal(e.Value, &values[host]))
		}
		if e.Failure != "" && err == nil {
			err = fmt.Errorf("%s: %s", g.Hosts[host], e.Failure)
		}
	}
	return values, err
}

// NoteFailing has the group give up on silent hosts soon. Any goroutine may call it.
func (g *Group) NoteFailing() {
	if g.hub != nil {
		g.hub.limitSilence(silentForFailing)
		g.hub.send(memberMessage{Failing: true})
	}
}

// Close leaves the group.
func (g *Group) Close() {
	if g.hub != nil {
		g.hub.Close()
	}
	g.stopHub()
}

// ticket admits a host to its group. It is in a folder that the hosts share, from the start of the hub until all have joined. One that a
// killed job has left leads nowhere, and is replaced by the next hub of that name.
type ticket struct {
	Token string   `json:"token"`
	Hosts []string `json:"hosts"` // names and addresses of the hub's host, the best first
	Port  int      `json:"port"`
}

// digest makes a name for a file or a socket of any text.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:16])
}

// write replaces the file in one step. Only this user can read it.
func (t ticket) write(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".new-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(checkPrivate(f), json.NewEncoder(f).Encode(t), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

func readTicket(path string) (t ticket, err error) {
	if dir, err := os.Open(filepath.Dir(path)); err == nil { // so NFS forgets that the file was absent
		dir.Close()
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return t, err
	}
	defer f.Close()
	if err := checkPrivate(f); err != nil {
		return t, err
	}
	return t, json.NewDecoder(f).Decode(&t)
}

// checkPrivate refuses a file that another user could have written, or can read.
func checkPrivate(f *os.File) error {
	info, err := f.Stat()
	if err == nil && (int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() || info.Mode().Perm()&0o077 != 0) {
		err = fmt.Errorf("%s is not private: it must belong to user %d, with mode 600", f.Name(), os.Geteuid())
	}
	return err
}

// ownNames returns the ways in which others may reach this host. preferred may be empty.
func ownNames(preferred string) (names []string) {
	own, _ := os.Hostname()
	candidates := []string{preferred, own}
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			candidates = append(candidates, n.IP.String())
		}
	}
	for _, name := range candidates {
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// tlsConfig returns the configuration for both ends of a connection to the hub. Each derives the same key from the token, and accepts only
// a peer that proves that key.
func tlsConfig(token string) (*tls.Config, error) {
	seed, err := hkdf.Key(sha256.New, []byte(token), nil, "goosefs run hub", ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	key := ed25519.NewKeyFromSeed(seed)
	certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, ClientAuth: tls.RequireAnyClientCert,
		Certificates:       []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}},
		InsecureSkipVerify: true, // of names and authorities; the key counts
		VerifyConnection: func(s tls.ConnectionState) error {
			if !key.Public().(ed25519.PublicKey).Equal(s.PeerCertificates[0].PublicKey) {
				return errors.New("the peer belongs to another job")
			}
			return nil
		},
	}, err
}
