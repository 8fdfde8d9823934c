package hdfs

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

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
