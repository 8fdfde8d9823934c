package hdfs

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"goosefs/ufs"

	"github.com/colinmarc/hdfs/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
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

// execute calls a method of the name node's that the library does not offer. The
// library's rename always replaces what is there, which must not happen to us. Its
// connection to the name node and its messages are not exported: the one is reached
// by reflection, the others by their registered names. TestExecute fails when another
// version of the library has them elsewhere.
func execute(c *hdfs.Client, method string, fields map[string]any) (proto.Message, error) {
	type executor interface {
		Execute(method string, request, response proto.Message) error
	}
	field := reflect.ValueOf(c).Elem().FieldByName("namenode")
	if field.Kind() != reflect.Pointer {
		return nil, absent("a connection")
	}
	connection, ok := reflect.NewAt(field.Type().Elem(), field.UnsafePointer()).Interface().(executor)
	if !ok {
		return nil, absent("a connection that executes")
	}
	request, err := message(method, "Request")
	if err != nil {
		return nil, err
	}
	for name, value := range fields {
		field := request.Descriptor().Fields().ByName(protoreflect.Name(name))
		if field == nil {
			return nil, absent(method + "'s field " + name)
		}
		request.Set(field, protoreflect.ValueOf(value))
	}
	response, err := message(method, "Response")
	if err != nil {
		return nil, err
	}
	return response.Interface(), connection.Execute(method, request.Interface(), response.Interface())
}

// message makes an empty message of a method of the name node's.
func message(method, kind string) (protoreflect.Message, error) {
	name := fmt.Sprintf("hadoop.hdfs.%s%s%sProto", strings.ToUpper(method[:1]), method[1:], kind)
	found, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(name))
	if err != nil {
		return nil, absent(name)
	}
	return found.New(), nil
}

func absent(what string) error {
	return &ufs.Reason{Errno: syscall.ENOSYS, Text: "the HDFS library has not got " + what}
}

// wires are the connections of one session. Each call on one of them ends when the
// other side is silent for long.
type wires struct {
	connect, silence time.Duration
	ctx              context.Context // ends with cut
	cancel           context.CancelFunc

	mu   sync.Mutex
	name *wire // the last one to a name node
	data []*wire
}

func newWires(connect, silence time.Duration) *wires {
	w := &wires{connect: connect, silence: silence}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w
}

// dialName connects the library to a name node. The library's own context never ends.
func (w *wires) dialName(_ context.Context, network, address string) (net.Conn, error) {
	c, err := w.dial(network, address, func(c *wire) { w.name = c })
	if err != nil {
		return nil, err // not c: the library would take a nil *wire for a connection
	}
	return c, nil
}

// dialData connects the library to a data node.
func (w *wires) dialData(_ context.Context, network, address string) (net.Conn, error) {
	c, err := w.dial(network, address, func(c *wire) { w.data = append(w.data, c) })
	if err != nil {
		return nil, err
	}
	return &dataWire{wire: c}, nil
}

func (w *wires) dial(network, address string, keep func(*wire)) (*wire, error) {
	conn, err := (&net.Dialer{Timeout: w.connect}).DialContext(w.ctx, network, address)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.ctx.Err(); err != nil {
		conn.Close()
		return nil, err
	}
	c := &wire{Conn: conn, silence: w.silence, address: address}
	keep(c)
	return c, nil
}

// cut closes all connections, now and for good.
func (w *wires) cut() {
	w.cancel()
	w.closeData()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.name != nil {
		w.name.Close()
	}
}

// closeData closes the connections to data nodes: the library forgets some after an error.
func (w *wires) closeData() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.data {
		c.Close()
	}
	w.data = nil
}

// failed reports whether the name node has gone away.
func (w *wires) failed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ctx.Err() != nil || w.name != nil && w.name.failed.Load()
}

// nameNode is the address of the name node that was talked to last.
func (w *wires) nameNode() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.name == nil {
		return ""
	}
	return w.name.address
}

// wire is a connection that does not wait for ever.
type wire struct {
	net.Conn
	silence time.Duration
	address string
	failed  atomic.Bool
}

// Read implements net.Conn.
func (c *wire) Read(p []byte) (int, error) {
	c.Conn.SetReadDeadline(time.Now().Add(c.silence))
	n, err := c.Conn.Read(p)
	if err != nil {
		c.failed.Store(true)
	}
	return n, err
}

// Write implements net.Conn.
func (c *wire) Write(p []byte) (int, error) {
	c.Conn.SetWriteDeadline(time.Now().Add(c.silence))
	n, err := c.Conn.Write(p)
	if err != nil {
		c.failed.Store(true)
	}
	return n, err
}

// SetDeadline does nothing: the library sets none of its own, and would undo ours.
func (c *wire) SetDeadline(time.Time) error { return nil }

// dataWire is a connection to a data node. It asks the data node to flush each block
// to its disk before it answers that the block is whole (Hadoop's hsync), which the
// library does not ask for by itself. It does so in the last packet of a block. Where data is
// encrypted on its way this cannot be done; there the data nodes' own property
// dfs.datanode.synconclose does it.
type dataWire struct {
	*wire
	writes bool // packets of a block follow
}

// Write implements net.Conn. The library writes each request and each packet by one call.
func (c *dataWire) Write(p []byte) (int, error) {
	if !c.writes {
		c.writes = startsBlock(p)
		return c.wire.Write(p)
	}
	if n, err := c.wire.Write(withSync(p)); err != nil {
		return min(n, len(p)), err
	}
	return len(p), nil
}

// startsBlock reports whether a message is the request to write a block: version 28, operation 80, a length, and as much.
func startsBlock(p []byte) bool {
	if len(p) < 4 || p[0] != 0 || p[1] != 28 || p[2] != 80 {
		return false
	}
	length, n := binary.Uvarint(p[3:])
	return n > 0 && length == uint64(len(p)-3-n)
}

// withSync sets syncBlock in the header of a packet that is the last of its block; other packets stay as they are. It appends
// the field: of two values, the last counts.
//
//	4 bytes  length of the rest, without the header
//	2 bytes  length of the header
//	header   protobuf: offset (sfixed64), number (sfixed64), last (bool), length of the data (sfixed32), syncBlock (bool)
func withSync(p []byte) []byte {
	const last = 6 + 9 + 9 // where the tag and the value of the third field are
	size := len(p) - 6
	if size < 25 || int(binary.BigEndian.Uint16(p[4:])) != size || p[last] != 0x18 || p[last+1] != 1 {
		return p
	}
	out := append(make([]byte, 0, len(p)+2), p...)
	binary.BigEndian.PutUint16(out[4:], uint16(size+2))
	return append(out, 0x28, 1)
}
