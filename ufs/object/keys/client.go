package keys

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"goosefs/ufs/link"
)

// Local is a client for a service beside the host, such as a metadata service. It takes no proxy and follows no redirect, since either would
// see keys or tokens. Of the reserved addresses it connects only to those in allow.
func Local(timeout time.Duration, allow ...netip.Prefix) *http.Client {
	dialer := &net.Dialer{Control: link.AddressRule{Allow: allow}.Control}
	return &http.Client{
		Transport:     &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       timeout,
	}
}

// ParseURL reads the value of an option as the URL of a service. named is its host, if that is an address.
func ParseURL(option, value string) (u *url.URL, named []netip.Prefix, err error) {
	u, err = url.Parse(value)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, nil, fmt.Errorf("option %s: want a URL of http or https", option)
	}
	if ip, err := netip.ParseAddr(u.Hostname()); err == nil {
		named = []netip.Prefix{netip.PrefixFrom(ip, ip.BitLen())}
	}
	return u, named, nil
}

// Strict turns each answer but 200 into a [Refusal]. Its body, which may be anything, stays out of errors.
type Strict struct{ Client *http.Client }

// Do sends a request.
func (s Strict) Do(r *http.Request) (*http.Response, error) {
	answer, err := s.Client.Do(r)
	if err == nil && answer.StatusCode != http.StatusOK {
		answer.Body.Close()
		return nil, Refusal(answer.StatusCode)
	}
	return answer, err
}

// Refusal is the status of an answer without keys.
type Refusal int

func (r Refusal) Error() string {
	return fmt.Sprintf("the service answered %d %s", int(r), http.StatusText(int(r)))
}

// HTTPStatusCode is for [Passing].
func (r Refusal) HTTPStatusCode() int { return int(r) }
