package roles

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/roles/mount"
	"goosefs/ufs/scheme"
)

// askOf returns what runs must have in common to share a cache; see [job.Request]. Keys are no part of it: they are all the same user's.
func askOf(r mount.Request, ownCache bool, at string) map[string]string {
	fuse := slices.DeleteFunc(slices.Clone(r.Fuse), func(option string) bool { return option == "ro" || option == "rw" })
	slices.Sort(fuse)
	ask := map[string]string{
		"source":           strings.TrimRight(r.Source, "/"),
		"store or cluster": storeOf(r),
		"right to write":   fmt.Sprint(r.Writable),
		"snapshot":         r.Snapshot + "\x00" + at,
		"options":          fmt.Sprintf("%q %q %q %v %v %v", slices.Compact(fuse), r.Options, slices.Sorted(slices.Values(r.Properties)), r.Refresh, r.Size, r.NoImage),
	}
	if ownCache {
		ask["--cache"] = r.Cache
	}
	return ask
}

// storeOf returns what the environment adds to the name of a source. It does not connect.
func storeOf(r mount.Request) string {
	if _, _, inCluster := r.Cluster(); inCluster {
		return clusterVariables()
	}
	u, _, err := scheme.Open(r.Source, r.Options)
	if err != nil { // the server reports it
		return ""
	}
	if closer, ok := u.(io.Closer); ok {
		defer closer.Close()
	}
	if store, ok := u.(interface{ Endpoint() string }); ok {
		return store.Endpoint()
	}
	return os.Getenv("HADOOP_CONF_DIR")
}

// timeAsked returns the option at of a request. One such as "2h ago" is the same only within a job.
func timeAsked(r mount.Request, options []string, job string) string {
	typed := regexp.MustCompile(`(?:^|,)at=([^,]*)`).FindAllStringSubmatch(strings.Join(options, ","), -1)
	if r.At.IsZero() || len(typed) == 0 {
		return ""
	}
	text := typed[len(typed)-1][1]
	if later, _ := conf.ParseInstant(text, time.Now().Add(time.Hour)); later.Equal(r.At) || job == "" {
		return conf.FormatInstant(r.At)
	}
	return text + "\x00" + job
}
