package keys

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"goosefs/ufs/link"
	"goosefs/ufs/object"
	"goosefs/ufs/options"
)

// FORMERLY Package profile is what the profiles of the object store, oss, gs and azure, have in common.

// OptionNames are what a kind calls the options about transfers. A store without uploads has no CleanAge.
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
