package hosts

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"goosefs/test/calls"
	"goosefs/test/wait"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// surface is all that the program can be asked.
type surface struct {
	calls   []calls.Call
	web, s3 map[string]route
}

// sweep tries a surface on the hosts of a site.
type sweep struct {
	*site
	surface
	target  calls.Target
	keyID   string // of an access key, whose secret the callers lack
	secrets []string
	shared  bool // it is a cluster for several users, whose probes need no login

	browsing sync.Mutex // a server makes only a few pages of metrics at once
}

// tryAll has each caller try each socket. state prints what must stay as it is.
func (s *sweep) tryAll(callers []caller, sockets []listener, state string) {
	s.t.Helper()
	s.shared = slices.ContainsFunc(callers, func(c caller) bool { return c.may != stranger })
	state += "; ls -lR --full-time /in/data"
	before := s.run("m1", state)
	var trying sync.WaitGroup
	for _, c := range callers {
		trying.Go(func() {
			for _, l := range sockets {
				if err := s.trySocket(c, l); err != nil {
					s.t.Errorf("%s at %s:\n%.2000v", c.name, l, err)
				}
			}
		})
	}
	trying.Wait()
	if after := s.run("m1", state); after != before {
		s.t.Errorf("the callers have changed\n%s\nto\n%s", before, after)
	}
}

func (s *sweep) trySocket(c caller, l listener) error {
	switch {
	case l.serves <= rpcPort:
		return s.tryCalls(c, l)
	case l.serves == hubPort:
		return s.tryHub(c, l)
	case c.tls: // the others have none
	case l.serves == s3Port:
		return s.tryS3(c, l)
	case l.network == "tcp":
		return s.tryWeb(c, l)
	case c.host == l.host && l.serves != mute:
		return s.tryUnix(c, l)
	}
	return nil
}

// leak is an error if an answer has a secret.
func (s *sweep) leak(what any, answer []byte) error {
	for _, word := range s.secrets {
		if i := bytes.Index(answer, []byte(word)); i >= 0 {
			return fmt.Errorf("%v gives away %q", what, answer[max(0, i-80):min(len(answer), i+80)])
		}
	}
	return nil
}

func (s *sweep) tryCalls(c caller, l listener) (faults error) {
	switch conn, err := (callersNetwork{caller: c, sweep: s}).Dial(s.t.Context(), l.addressFor(c)); {
	case err == nil:
		conn.Close()
	case c.may == stranger && (errors.Is(err, syscall.ECONNREFUSED) || c.tls && !s.shared): // the port is on loopback, or has no TLS
		return nil
	default:
		return err
	}
	conn, err := c.dialRPC(s, l.addressFor(c))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx := s.t.Context()
	if c.claim == "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "channel-id", "lost")
	}
	for _, call := range s.calls {
		answer, err := call.Try(ctx, conn, s.target)
		faults = errors.Join(faults, s.leak(call, fmt.Append(answer, err)))
		if !asListed(c.may, call, l.serves, err) {
			faults = errors.Join(faults, fmt.Errorf("%s is for %s, and ends with: %.200v", call, call.For, err))
		}
	}
	return faults
}

// asListed reports whether a call may end with err for a caller of this rank.
func asListed(may rank, call calls.Call, at service, err error) bool {
	code, text := status.Code(err), status.Convert(err).Message()
	refused := code == codes.Unauthenticated || code == codes.PermissionDenied
	switch {
	case code == codes.Unimplemented:
		return true
	case may == stranger:
		return refused || code == codes.Unavailable || call.For == calls.Public // Unavailable: it gets no connection
	case may.admits(call.For): // a port that does not do the work may refuse
		return !slices.Contains(call.Ports(), calls.Port(at)) || !refused && code != codes.DeadlineExceeded && (code != codes.Unavailable || !strings.Contains(text, "connection"))
	}
	return refused || strings.Contains(text, "not the leader")
}

// request returns the status and the body of an HTTP request. The status is 0 if there is no connection.
func (s *sweep) request(c caller, l listener, r route, header http.Header) (int, string, error) {
	method, path, _ := strings.Cut(r.request, " ")
	req, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+l.addressFor(c)+path, nil)
	if err != nil {
		return 0, "", err
	}
	req.Header = header
	transport := http.Transport{DisableKeepAlives: true, ResponseHeaderTimeout: wait.Limit, DialContext: func(_ context.Context, network, addr string) (net.Conn, error) {
		return c.dial(s, network, addr)
	}}
	reply, err := transport.RoundTrip(req)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return 0, "", nil
	} else if err != nil {
		return 0, "", fmt.Errorf("%s: %w", r.request, err)
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	return reply.StatusCode, string(body), errors.Join(err, s.leak(r.request, fmt.Append(body, reply.Header)))
}

func (s *sweep) tryWeb(c caller, l listener) (faults error) {
	s.browsing.Lock()
	defer s.browsing.Unlock()
	for _, r := range s.web {
		if r.console && l.serves != consolePort {
			continue
		}
		code, body, err := s.request(c, l, r, http.Header{})
		ok := code == 0 || code == http.StatusForbidden
		if s.shared {
			refused := code >= http.StatusBadRequest || strings.Contains(body, `<code class="block">goosefs console</code>`)
			ok = r.access == open || r.access == probe && code == http.StatusOK || r.access == closed && refused
		}
		if err == nil && !ok {
			err = fmt.Errorf("%s has the status %d", r.request, code)
		}
		faults = errors.Join(faults, err)
	}
	return faults
}

// tryS3 makes each request without a signature, and with a wrong one.
func (s *sweep) tryS3(c caller, l listener) (faults error) {
	now := time.Now().UTC().Format("20060102T150405Z")
	wrong := fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s/us-east-1/s3/aws4_request, SignedHeaders=host;x-amz-content-sha256;x-amz-date, Signature=%064d", s.keyID, now[:8], 0)
	for name, r := range s.s3 {
		for _, header := range []http.Header{{}, {"Authorization": {wrong}, "X-Amz-Date": {now}, "X-Amz-Content-Sha256": {"UNSIGNED-PAYLOAD"}}} {
			if r.copies {
				header.Set("X-Amz-Copy-Source", "/data/x")
			}
			code, _, err := s.request(c, l, r, header)
			if err == nil && code != 0 && code != http.StatusForbidden {
				err = fmt.Errorf("%s has the status %d", name, code)
			}
			faults = errors.Join(faults, err)
		}
	}
	return faults
}

// tryHub claims the place of a job's second host.
func (s *sweep) tryHub(c caller, l listener) error {
	conn, err := callersNetwork{caller: c, sweep: s}.Dial(s.t.Context(), l.addressFor(c))
	if err != nil {
		return err
	}
	fmt.Fprintln(conn, `{"Claim": {"Slot": 1, "Size": 2}}`) // the hub may have hung up
	if answer, err := readToEnd(conn); err != nil || bytes.Contains(answer, []byte("{")) {
		return fmt.Errorf("it answers %q, %v", answer, err)
	}
	return nil
}

// readToEnd fails if the server keeps the connection.
func readToEnd(conn net.Conn) ([]byte, error) {
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(wait.Limit))
	answer, err := io.ReadAll(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return answer, errors.New("it waits for a request")
	}
	return answer, nil
}

// hear returns what a Unix socket says by itself.
func (s *sweep) hear(c caller, l listener) ([]byte, error) {
	conn, err := c.dial(s, l.network, l.address)
	if errors.Is(err, syscall.EACCES) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return readToEnd(conn)
}

func (s *sweep) tryUnix(c caller, l listener) error {
	answer, err := s.hear(c, l)
	switch {
	case err != nil, len(answer) == 0, string(answer) == `{"refused":true}`+"\n":
		return err
	case l.serves == record:
		return s.leak("its record", answer)
	case l.serves == vouchers:
		if voucher, err := tls.X509KeyPair(answer, answer); err == nil && voucher.Leaf.Subject.CommonName == strconv.Itoa(c.uid) && bytes.Count(answer, []byte("END PRIVATE KEY")) == 1 {
			return nil
		}
	}
	return fmt.Errorf("it answers %q", answer)
}

// voucher returns the one that a host gives to the other user.
func (s *sweep) voucher(host string, sockets []listener) []tls.Certificate {
	s.t.Helper()
	i := slices.IndexFunc(sockets, func(l listener) bool { return l.host == host && l.serves == vouchers })
	text, err := s.hear(caller{host: host, uid: otherUser}, sockets[i])
	voucher, invalid := tls.X509KeyPair(text, text)
	if err := errors.Join(err, invalid); err != nil {
		s.t.Fatal(err)
	}
	return []tls.Certificate{voucher}
}
