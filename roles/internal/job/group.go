package job

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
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
	Name    string        // tells apart the groups of one job
	Dir     string        // for the ticket; all hosts see the same files there
	Token   string        // a new one; that of the first host becomes the group's
	Timeout time.Duration // for all hosts to join
}

func (o Options) ticketFile() string {
	return filepath.Join(o.Dir, digest(o.Job+"\x00"+o.Name)+".token")
}

func (o Options) advice() string {
	return fmt.Sprintf("Every host must run the same goosefs run, share the folder %s (--job-dir), and reach %s by TCP on any port. "+
		"--join-timeout waits longer, and --standalone gives each task a cache of its own", o.Dir, cmp.Or(o.First, o.Hosts[0]))
}

// Group is the hosts of a job, as one of them sees it. It is for one goroutine at a time.
type Group struct {
	Token   string // the job's secret
	Address string // of this host, as the others reach it; empty in a group of one

	hosts   []string
	hub     *peer // nil in a group of one
	stopHub func()
}

// Join returns when all hosts have joined. A group of one host uses neither the network nor the folder.
func Join(ctx context.Context, o Options) (*Group, error) {
	g := &Group{Token: o.Token, hosts: o.Hosts, stopHub: func() {}}
	if len(o.Hosts) == 1 {
		return g, nil
	}
	find := func() (ticket, error) { return readTicket(o.ticketFile()) }
	if o.Host == 0 {
		own, stop, err := startHub(o)
		if err != nil {
			return nil, err
		}
		own.Hosts, g.stopHub = []string{"127.0.0.1"}, stop
		find = func() (ticket, error) { return own, nil }
	}
	err := g.connect(ctx, o, find)
	var w welcome
	if err == nil {
		err = g.call(ctx, hello{o.Host, len(o.Hosts)}, &w)
	}
	if err == nil && w.Failure != "" {
		err = errors.New(w.Failure)
	}
	if err != nil {
		g.Close()
		return nil, err
	}
	g.Address = w.Address
	return g, nil
}

// connect reads the ticket anew for each attempt, since it may be that of a killed job.
func (g *Group) connect(ctx context.Context, o Options, find func() (ticket, error)) error {
	for end := time.Now().Add(o.Timeout); ; {
		t, err := find()
		if err == nil {
			if g.hub, err = dial(ctx, t); err == nil {
				g.Token = t.Token
				return nil
			}
		}
		switch {
		case time.Now().Before(end):
		case errors.Is(err, os.ErrNotExist):
			return fmt.Errorf("%s, the first host, did not start the job within %s. %s", o.Hosts[0], o.Timeout, o.advice())
		default:
			return fmt.Errorf("cannot join %s, the first host, within %s: %w. %s", o.Hosts[0], o.Timeout, err, o.advice())
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(retryEvery):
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
	return cmp.Or(ctx.Err(), fmt.Errorf("%s: %w", g.hosts[0], errLeft))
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
	err = cmp.Or(err, g.call(ctx, own, &entries))
	values := make([]T, len(g.hosts))
	for host, e := range entries {
		if e.Value != nil {
			err = cmp.Or(err, json.Unmarshal(e.Value, &values[host]))
		}
		if e.Failure != "" && err == nil {
			err = fmt.Errorf("%s: %s", g.hosts[host], e.Failure)
		}
	}
	return values, err
}

// Close leaves the group.
func (g *Group) Close() {
	if g.hub != nil {
		g.hub.Close()
	}
	g.stopHub()
}
