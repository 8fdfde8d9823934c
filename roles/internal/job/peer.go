package job

import (
	"encoding/json"
	"net"
)

// peer is a connection that carries JSON values.
type peer struct {
	net.Conn
	decoder *json.Decoder
}

func newPeer(conn net.Conn) *peer { return &peer{conn, json.NewDecoder(conn)} }

func (p *peer) send(message any) error { return json.NewEncoder(p.Conn).Encode(message) }

func (p *peer) receive(message any) error { return p.decoder.Decode(message) }
