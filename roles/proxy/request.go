package proxy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/rights"
	"goosefs/roles/proxy/s3api"
)

// request is one of a client, with its answer.
type request struct {
	proxy *Proxy
	w     http.ResponseWriter
	r     *http.Request
	conn  *conn
	id    string
	query url.Values
	object

	// Once it is verified:
	ctx       context.Context
	signature s3api.Signature
	user      string
	sources   sources    // with the clients that act for user
	fs        *client.FS // the one that has the object

	originals []rights.File // of the bytes that it copies

	answering bool // the status is sent
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	began := time.Now()
	q := &request{proxy: p, w: w, r: r, conn: r.Context().Value(connKey{}).(*conn), id: fmt.Sprintf("%016X", rand.Uint64())}
	w.Header()["x-amz-request-id"] = []string{q.id}
	if r.ContentLength != 0 { // package http reads what is left of a refused body
		q.conn.SetReadDeadline(began.Add(p.options.Timeout))
	}
	running := p.running.Add(1)
	defer func() {
		p.answered.Store(int64(time.Since(p.started)))
		p.running.Add(-1)
	}()
	if running > int64(p.options.Requests) {
		q.fail(s3api.SlowDown.Errorf("The proxy has %d requests under way (goosefs.proxy.requests.max).", p.options.Requests))
		return
	}
	op, err := q.admit()
	if err != nil {
		q.fail(err)
		return
	}
	if q.sources = p.sources; p.options.Key.ID == "" {
		fs, done := p.users.client(q.user)
		defer done()
		q.sources = sources{{scope(p.options.Scope), fs}}
	}
	if err := q.chooseSource(op); err != nil {
		q.fail(err)
		return
	}
	defer func() { p.counts.took.Of(op.name).Observe(time.Since(began)) }()
	if err := op.run(q); err != nil {
		q.fail(q.explain(err))
	}
}

// admit verifies the request, and finds its operation.
func (q *request) admit() (op operation, err error) {
	if plain := q.proxy.options.Plain; plain != nil && !q.conn.encrypted() {
		if from, _ := netip.ParseAddrPort(q.r.RemoteAddr); !plain(from.Addr().Unmap()) {
			return op, s3api.AccessDenied.Errorf("This proxy requires TLS: use https, or name your network in goosefs.security.unverified.networks.")
		}
	}
	if q.query, err = url.ParseQuery(strings.ReplaceAll(q.r.URL.RawQuery, ";", "%3B")); err != nil {
		return op, s3api.InvalidArgument.Errorf("The query cannot be read: %v.", err)
	}
	if err := q.verify(); err != nil {
		return op, err
	}
	q.ctx = client.WithDefaultWriteType(q.r.Context(), q.proxy.options.Writes)
	target, err := q.target()
	if err != nil {
		return op, err
	}
	if q.object, err = parseObject(target); err != nil {
		return op, err
	}
	return route(q.r.Method, q.object, q.query, q.r.Header)
}

func (q *request) verify() error {
	claim, err := s3api.ParseClaim(q.r, q.query)
	if err != nil {
		return err
	}
	key, err := q.proxy.users.key(q.r.Context(), claim.KeyID)
	if _, told := errors.AsType[*s3api.Error](err); err != nil && !told { // the caller is nobody yet, and the text may name hosts
		q.proxy.log.Warn("cannot look up an access key", "err", err)
		err = s3api.ServiceUnavailable.Errorf("The proxy cannot look up keys; its log says why.")
	}
	if err != nil {
		return err
	}
	if q.signature, err = claim.Verify(q.r, q.query, key.secret, time.Now()); err != nil {
		return err
	}
	q.user = key.user
	for name, values := range q.query { // a presigned URL may have headers in it; SDKs put the checksum of no bytes there
		if name = strings.ToLower(name); strings.HasPrefix(name, "x-amz-") && !strings.Contains(name, "-checksum-") {
			q.r.Header[http.CanonicalHeaderKey(name)] = values
		}
	}
	return nil
}

// number is a parameter of the query from least to most, or otherwise if it is not there.
func (q *request) number(name string, least, most, otherwise int64) (int32, error) {
	n, err := otherwise, error(nil)
	if q.query.Has(name) {
		if n, err = strconv.ParseInt(q.query.Get(name), 10, 32); err != nil || n < least || n > most {
			return 0, s3api.InvalidArgument.Errorf("%s must be a number from %d to %d.", name, least, most)
		}
	}
	return int32(n), nil
}

// buffer lends memory for bytes that pass through, until done is called.
func (q *request) buffer() (buffer []byte, done func()) {
	b := q.proxy.buffers.Get().(*[bufferSize]byte)
	return b[:], func() { q.proxy.buffers.Put(b) }
}
