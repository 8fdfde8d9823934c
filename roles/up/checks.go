package up

import (
	"fmt"
	"hash/fnv"
	"io/fs"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"goosefs/internal/host"
	"goosefs/internal/manifest"

	"golang.org/x/sys/unix"
)

// The last byte of the pods' addresses within the cluster's /24.
const (
	hostSample      = 2 // the web server of the quick start
	hostFuse        = 3
	hostProxy       = 4
	hostFirstMaster = 11
	hostFirstWorker = 51

	maxMasters = hostFirstWorker - hostFirstMaster
	maxWorkers = 255 - hostFirstWorker
)

// The ports of a cluster; a property in the manifest may move all but the sample's.
const (
	portMaster    = 26000
	portMasterWeb = 26001
	portJournal   = 26002
	portWorker    = 26003
	portWorkerWeb = 26004
	portFuseWeb   = 26005
	portProxy     = 26006
	portSample    = 26080
)

// subnetOf returns the /24 for a folder. Attempts differ, and the same attempt is always the same. It stays away from
// 127.0.0.0/12, where other software has its habits.
func subnetOf(dir string, attempt int) netip.Prefix {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s\x00%d", dir, attempt)
	n := h.Sum64()
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{127, 16 + byte(n%224), byte(n >> 32), 0}), 24)
}

// hostIn is address number n of the /24.
func hostIn(subnet netip.Prefix, n int) string {
	a := subnet.Addr().As4()
	a[3] = byte(n)
	return netip.AddrFrom4(a).String()
}

// chooseSubnet returns the /24 to use: the kept one, if the cluster has one already, else the first of some candidates
// where nothing listens. plan tells the host:ports that a subnet would need; free tells if one can be had.
func chooseSubnet(dir, kept string, needs func(netip.Prefix) ([]string, error), free func(addr string) error) (netip.Prefix, error) {
	if kept != "" {
		subnet, err := netip.ParsePrefix(kept)
		if err != nil {
			return netip.Prefix{}, fmt.Errorf("run/cluster.json: network: %w", err)
		}
		addrs, err := needs(subnet)
		if err != nil {
			return netip.Prefix{}, err
		}
		if taken := firstTaken(addrs, free); taken != nil {
			return netip.Prefix{}, fmt.Errorf("this cluster's addresses are in use: %w; stop the process that listens there", taken)
		}
		return subnet, nil
	}
	const attempts = 16
	var taken error
	for attempt := range attempts {
		subnet := subnetOf(dir, attempt)
		addrs, err := needs(subnet)
		if err != nil {
			return netip.Prefix{}, err
		}
		if taken = firstTaken(addrs, free); taken == nil {
			return subnet, nil
		}
	}
	return netip.Prefix{}, fmt.Errorf("no free addresses in 127.0.0.0/8 after %d attempts, the last one: %w", attempts, taken)
}

func firstTaken(addrs []string, free func(string) error) error {
	for _, a := range addrs {
		if err := free(a); err != nil {
			return err
		}
	}
	return nil
}

// listenable says if one can listen on addr now.
func listenable(addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	return l.Close()
}

// consoles are the URLs of the masters' consoles.
func (p Plan) consoles() (urls []string) {
	for _, pod := range p.of(RoleMaster) {
		if port := pod.Properties["goosefs.master.web.port"]; port != "0" && !strings.EqualFold(pod.Properties["goosefs.web.ui.enabled"], "false") {
			urls = append(urls, "http://"+net.JoinHostPort(pod.Address, port)+"/")
		}
	}
	return urls
}

// endpoints lists every host:port that the pods listen on.
func endpoints(p Plan) []string {
	var addrs []string
	for _, pod := range p.Pods {
		for _, port := range pod.Ports {
			addrs = append(addrs, net.JoinHostPort(pod.Address, strconv.Itoa(port)))
		}
	}
	return addrs
}

// disk is a file system that holds tiers.
type disk struct {
	paths []string
	need  int64 // bytes that all workers together may keep there
	have  int64 // bytes that are free, and those that the tiers hold already
}

// checkDisks returns a warning for each disk that is smaller than the quotas on it.
func checkDisks(disks []disk) []string {
	var warnings []string
	for _, d := range disks {
		if d.need > d.have {
			warnings = append(warnings, fmt.Sprintf("quotas add up to %s in %s, but only %s is available; the cache will be smaller",
				formatSize(d.need), strings.Join(d.paths, ", "), formatSize(d.have)))
		}
	}
	return warnings
}

// disksOf measures the disks of the plan's tiers. Their folders exist.
func disksOf(tiers []tier, workers int) ([]disk, error) {
	var disks []disk
	byDevice := map[uint64]int{}
	for _, t := range tiers {
		for i, path := range t.paths {
			var stat unix.Stat_t
			if err := unix.Stat(path, &stat); err != nil {
				return nil, &fs.PathError{Op: "stat", Path: path, Err: err}
			}
			at, known := byDevice[stat.Dev]
			if !known {
				free, _, err := host.FreeSpace(path)
				if err != nil {
					return nil, err
				}
				at = len(disks)
				byDevice[stat.Dev] = at
				disks = append(disks, disk{have: free})
			}
			disks[at].paths = append(disks[at].paths, path)
			disks[at].need = addQuota(disks[at].need, t.quotas[i], workers)
			disks[at].have += occupied(path)
		}
	}
	return disks, nil
}

// addQuota adds the quota of each worker, and stops at the largest number.
func addQuota(sum, quota int64, workers int) int64 {
	if quota > (math.MaxInt64-sum)/int64(workers) {
		return math.MaxInt64
	}
	return sum + quota*int64(workers)
}

// occupied is the space that the files below path take. What cannot be read takes none.
func occupied(path string) int64 {
	var total int64
	filepath.WalkDir(path, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil
		}
		if info, err := d.Info(); err == nil {
			if stat, ok := info.Sys().(*syscall.Stat_t); ok {
				total += stat.Blocks * 512
			}
		}
		return nil
	})
	return total
}

// checkInside refuses a dataset that would hold its own mount, in which it would be found again without end, or the state
// and cache of its cluster.
func checkInside(l layout, dataset []manifest.Mount) error {
	for _, m := range dataset {
		folder, local := localFolder(m.MountPoint)
		if !local {
			continue
		}
		for _, own := range []struct{ flag, path, what string }{{"--dir", l.Dir, "state and cache"}, {"--mount", l.Mount, "the mount"}} {
			if inside(own.path, folder) {
				return usageError(fmt.Sprintf("%s in %s would be part of the dataset %s; write %s with a folder outside of it", own.what, own.path, folder, own.flag))
			}
		}
	}
	return nil
}

// localFolder is the folder of this host that uri names, if it does.
func localFolder(uri string) (dir string, ok bool) {
	for _, scheme := range []string{"file://", "local://"} {
		uri = strings.TrimPrefix(uri, scheme)
	}
	return uri, strings.HasPrefix(uri, "/")
}

// inside says whether path, which need not exist, is folder or below it.
func inside(path, folder string) bool {
	top, err := os.Stat(folder)
	if err != nil {
		return false
	}
	for path != "/" {
		if real, err := filepath.EvalSymlinks(path); err == nil {
			path = real
			break
		}
		path = filepath.Dir(path)
	}
	for ; ; path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && os.SameFile(info, top) {
			return true
		}
		if path == "/" {
			return false
		}
	}
}
