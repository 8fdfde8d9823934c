package keys

import (
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"goosefs/ufs/link"
	"goosefs/ufs/object"
	"goosefs/ufs/options"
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

// A Cloud is a provider of machines that have a metadata service.
type Cloud int

// The clouds whose machines are known.
const (
	Elsewhere Cloud = iota
	Amazon
	Tencent
	Google
	Azure
)

// CloudOf reads from the firmware's data in sys, which is /sys, whose machine this is. A metadata address is asked only on a machine of
// its cloud: elsewhere nobody answers, which takes seconds to find out, or a stranger does.
func CloudOf(sys fs.FS) Cloud {
	for _, sign := range []struct {
		file, begins string
		cloud        Cloud
	}{
		{"class/dmi/id/sys_vendor", "amazon ec2", Amazon},
		{"hypervisor/uuid", "ec2", Amazon}, // instances on Xen
		{"class/dmi/id/sys_vendor", "tencent", Tencent},
		{"class/dmi/id/product_name", "google compute engine", Google},
		{"class/dmi/id/chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77", Azure}, // the vendor is also that of any Hyper-V
	} {
		if text, err := fs.ReadFile(sys, sign.file); err == nil && strings.HasPrefix(strings.ToLower(string(text)), sign.begins) {
			return sign.cloud
		}
	}
	return Elsewhere
}

// OptionNames are what oss, gs and azure call the options about transfers. A store without uploads has no CleanAge.
type OptionNames struct{ PartSize, Uploads, CleanAge, Connections string }

// Options are the rows of these options.
func (n OptionNames) Options() options.Table {
	table := slices.Concat(options.Table{
		{Name: n.PartSize, Default: "8MB", Meaning: "length of an upload's parts, from 5MB"},
		{Name: n.Uploads, Meaning: "the most parts of one file that are uploaded in parallel; by default as many as the network carries"},
		{Name: n.CleanAge, Default: "0", Meaning: "abort incomplete uploads below the mount that are older than this, including those of other programs; 0: never"},
	}, link.LimitOptions("", n.Connections), object.AttributeOptions())
	return slices.DeleteFunc(table, func(o options.Option) bool { return o.Name == "" })
}

// Read reads them.
func (n OptionNames) Read(opt *object.Options, v options.Values) (err error) {
	if opt.PartSize, err = v.Between(n.PartSize, 8<<20, 5<<20, 1<<30); err != nil {
		return err
	}
	parallel, err := v.Between(n.Uploads, 0, 1, 64)
	if err != nil {
		return err
	}
	opt.Parallel = int(parallel)
	if opt.CleanAge, err = v.Age(n.CleanAge, 0); err != nil {
		return err
	}
	if err := opt.ReadAttributeOptions(v); err != nil {
		return err
	}
	opt.Limits, err = link.ReadLimits(v, n.Connections)
	return err
}

// ProfileEndpoint reads the value of an option as host[:port], or as a URL without a path. plain says that the URL is of http.
func ProfileEndpoint(option, value string) (host string, plain bool, err error) {
	if !strings.Contains(value, "://") {
		value = "https://" + value
	}
	u, err := url.Parse(value)
	if err != nil || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
		return "", false, fmt.Errorf("option %s: want host[:port], or a URL of http or https without a path", option)
	}
	return u.Host, u.Scheme == "http", nil
}

// RenameOptions gives the headers that begin with one prefix another one.
func RenameOptions(h http.Header, from, to string) {
	for _, name := range slices.Collect(maps.Keys(h)) {
		if rest, ok := strings.CutPrefix(http.CanonicalHeaderKey(name), from); ok {
			h[to+rest] = h[name]
			delete(h, name)
		}
	}
}
