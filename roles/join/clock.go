package join

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/enroll"
)

// clock is what a master tells of its time, unverified.
type clock struct {
	host  string
	ahead time.Duration     // of this host's; zero if it does not tell
	shows *x509.Certificate // nil if it does not answer with TLS
}

func (k clock) differs() bool { return k.ahead.Abs() > enroll.ClockTolerance }

func (k clock) String() string {
	side := "behind"
	if k.ahead < 0 {
		side = "ahead of"
	}
	return fmt.Sprintf("this host's clock is %s %s that of %s", k.ahead.Abs().Round(time.Minute), side, k.host)
}

// readClocks asks the masters at some addresses. The time comes from their web ports, which answer whatever the clocks say.
func readClocks(ctx context.Context, c *conf.Conf, addresses []string) []clock {
	ctx, cancel := context.WithTimeout(ctx, lookEvery)
	defer cancel()
	network := wire.TCP{Hosts: c.HostTable()}
	web := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) }}
	clocks := make([]clock, len(addresses))
	var asking sync.WaitGroup
	for i, addr := range addresses {
		k := &clocks[i]
		k.host = hostOf(addr)
		asking.Go(func() {
			request, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://"+wire.HostPort(k.host, c.Int("goosefs.master.web.port"))+"/healthz", nil)
			if err != nil {
				return
			}
			if reply, err := web.RoundTrip(request); err == nil {
				reply.Body.Close()
				if at, err := http.ParseTime(reply.Header.Get("Date")); err == nil {
					k.ahead = time.Until(at)
				}
			}
		})
		asking.Go(func() {
			raw, err := network.Dial(ctx, addr)
			if err != nil {
				return
			}
			defer raw.Close()
			if conn := tls.Client(raw, &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true}); conn.HandshakeContext(ctx) == nil {
				k.shows = conn.ConnectionState().PeerCertificates[0]
			}
		})
	}
	asking.Wait()
	return clocks
}

// checkClocks refuses to go on if this host could not accept any of the masters that answer. issuer says that it has the authority's key. Such
// hosts mend their own certificates one after the other, so the first must go on: if the clocks agree by now, or if nothing is at stake.
func checkClocks(clocks []clock, now time.Time, issuer bool, unused func() bool) error {
	clocks = slices.DeleteFunc(slices.Clone(clocks), func(k clock) bool { return k.shows == nil })
	if len(clocks) == 0 || slices.ContainsFunc(clocks, func(k clock) bool { return enroll.IsValid(k.shows, now) }) {
		return nil
	}
	const remedy = "set the clocks, as with timedatectl set-ntp true, and run goosefs join again, first on the masters"
	switch i, k := slices.IndexFunc(clocks, clock.differs), clocks[0]; {
	case issuer && (i < 0 || unused()):
		return nil
	case i >= 0:
		return fmt.Errorf("%s, so the masters' certificates are not valid here: %s", clocks[i], remedy)
	default:
		return fmt.Errorf("this host's clock shows %s, and the certificate of %s is valid from %s until %s: %s", stamp(now), k.host, stamp(k.shows.NotBefore), stamp(k.shows.NotAfter), remedy)
	}
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// reissue returns a new certificate for a master whose own was issued by a wrong clock, or nil if it needs none or cannot issue it.
func reissue(has *pki.Credentials, now time.Time) (pki.Files, error) {
	if has == nil || has.Authority == nil || has.Own == nil || enroll.IsValid(has.Own.Leaf, now) || has.Revoked.Has(has.Own.Leaf) {
		return nil, nil
	}
	if a := has.Authority.Certificate; !enroll.IsValid(a, now) {
		return nil, fmt.Errorf("this host's clock shows %s, and the cluster's certificate authority is valid from %s until %s: set the clock, or replace the authority",
			stamp(now), stamp(a.NotBefore), stamp(a.NotAfter))
	}
	renewed, err := has.Renew(has.Own.Leaf, now)
	if err != nil {
		return nil, err
	}
	return pki.Files{pki.CertificateFile: pki.EncodeCertificates(renewed)}, nil
}

// compareClocks warns of a clock that differs from that of a master which serves, and refuses one with which nothing would work.
func (h *localHost) compareClocks(ctx context.Context, s *setup, c *conf.Conf, has *pki.Credentials) error {
	clocks := readClocks(ctx, c, s.otherMasters(c))
	if err := checkClocks(clocks, time.Now(), has != nil && has.Authority != nil, func() bool { return unused(s.journal) }); err != nil {
		return err
	}
	for _, k := range clocks {
		if k.differs() && k.shows != nil {
			h.say("warning: %s: set the one that is wrong, as with timedatectl set-ntp true.", k)
		}
	}
	return nil
}
