package hdfs

import (
	"context"
	"slices"
	"sync"
	"time"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
)

const (
	maxIdle = 8                // connections that wait for a call; each tells the name node once a second that it lives
	idleFor = 20 * time.Second // how long one waits
	maxAge  = 30 * time.Minute // keys that the name node gave to a connection expire after hours
)

// pool keeps sessions for the next call.
type pool struct {
	config config
	login  login

	mu     sync.Mutex
	idle   []*session // the one used last is the last
	active string     // the address of the name node that answered last
	closed bool
	timer  *time.Timer // ends what has been idle for long; nil: nothing is idle
}

// session is a connection to a name node and those to data nodes that are made on
// its behalf. It is one goroutine's at a time.
type session struct {
	client *hdfs.Client
	wires  *wires
	born   time.Time
	since  time.Time // idle since
	broken bool
}

// get takes an idle session, or makes one.
func (p *pool) get(ctx context.Context) (*session, error) {
	if err := ufs.Proceed(ctx); err != nil {
		return nil, err
	}
	p.mu.Lock()
	for len(p.idle) > 0 {
		s := p.idle[len(p.idle)-1]
		p.idle = p.idle[:len(p.idle)-1]
		if !s.wires.failed() {
			p.mu.Unlock()
			return s, nil
		}
		go s.end()
	}
	addresses := slices.Clone(p.config.nameNodes)
	if i := slices.Index(addresses, p.active); i > 0 {
		addresses[0], addresses[i] = addresses[i], addresses[0]
	}
	p.mu.Unlock()
	return p.connect(ctx, addresses)
}

// connect makes a session.
func (p *pool) connect(ctx context.Context, addresses []string) (*session, error) {
	s := &session{wires: newWires(p.config.connect, p.config.silence), born: time.Now()}
	options := hdfs.ClientOptionsFromConf(p.config.hadoop)
	options.Addresses = addresses
	options.User = p.config.user
	options.NamenodeDialFunc = s.wires.dialName
	options.DatanodeDialFunc = s.wires.dialData
	err := s.guard(ctx, func() (err error) {
		if p.config.principal != "" {
			if options.KerberosClient, err = p.login.client(p.config); err != nil {
				return err
			}
		}
		s.client, err = hdfs.NewClient(options)
		return err
	})
	if err != nil {
		s.end()
		return nil, notSent{err}
	}
	return s, nil
}

// put gives a session back.
func (p *pool) put(s *session) {
	s.wires.closeData()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !s.broken && !s.wires.failed() {
		p.active = s.wires.nameNode()
		if !p.closed && len(p.idle) < maxIdle && time.Since(s.born) < maxAge {
			s.since = time.Now()
			p.idle = append(p.idle, s)
			if p.timer == nil {
				p.timer = time.AfterFunc(idleFor, p.expire)
			}
			return
		}
	} else if p.active == s.wires.nameNode() {
		p.active = ""
	}
	go s.end() // it waits for the library's own call, if there is one
}

// expire ends the sessions that have been idle for long.
func (p *pool) expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timer = nil
	p.idle = slices.DeleteFunc(p.idle, func(s *session) bool {
		old := time.Since(s.since) >= idleFor
		if old {
			go s.end()
		}
		return old
	})
	if len(p.idle) > 0 {
		p.timer = time.AfterFunc(idleFor-time.Since(p.idle[0].since), p.expire)
	}
}

func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, s := range p.idle {
		s.end()
	}
	p.idle = nil
	if p.timer != nil {
		p.timer.Stop()
		p.timer = nil
	}
}

// do runs f. The session is broken after an error that is no answer.
func (s *session) do(ctx context.Context, f func(*hdfs.Client) error) error {
	return s.guard(ctx, func() error { return f(s.client) })
}

// guard runs f and cuts the connections when ctx ends before it.
func (s *session) guard(ctx context.Context, f func() error) error {
	stop := context.AfterFunc(ctx, s.wires.cut)
	err := f()
	if !stop() {
		s.broken = true
		return context.Cause(ctx)
	}
	if err != nil && !isAnswer(err) {
		s.broken = true
	}
	return err
}

// end closes all connections of the session.
func (s *session) end() {
	s.wires.cut()
	if s.client != nil {
		s.client.Close()
	}
}
