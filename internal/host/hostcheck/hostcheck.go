// Package hostcheck finds what is wrong with a host, as people meet it who start a cluster. [Gather] looks and changes
// nothing; [Facts.Findings] and [Clocks] decide and look at nothing.
package hostcheck

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/pki"

	"golang.org/x/sys/unix"
)

// Facts are what a process finds on its host. Processes send them to each other as JSON.
type Facts struct {
	Host      string   `json:"host"`      // the name under which others reach the process
	Names     []Name   `json:"names"`     // what names mean here: the process's own first, then the masters'
	TimeMs    int64    `json:"timeMs"`    // since 1970
	Kernel    string   `json:"kernel"`    // its release, such as 6.1.0-13-amd64
	Fuse      string   `json:"fuse"`      // why nothing can be mounted; empty: it can
	OpenFiles int64    `json:"openFiles"` // that a process may have
	Folders   []Folder `json:"folders"`

	Tiers []Finding `json:"tiers,omitempty"` // likely mistakes in a worker's configuration

	// Abilities has those of the kernel that the process could try, by their names.
	Abilities map[string]bool `json:"abilities"`

	TLS *Certificates `json:"tls,omitempty"` // nil: it is off
}

// Name is a host's name and what it leads to.
type Name struct {
	Name      string   `json:"name"`
	Addresses []string `json:"addresses"`
	Error     string   `json:"error,omitempty"`
}

// Folder is where a process stores something. It need not exist yet.
type Folder struct {
	Property string `json:"property"` // that names it
	Path     string `json:"path"`
	Quota    int64  `json:"quota,omitempty"` // bytes; 0: none
	Disk     uint64 `json:"disk"`            // the same number means the same disk
	Size     int64  `json:"size"`            // bytes of the disk; 0: no limit
	Free     int64  `json:"free"`
	Error    string `json:"error,omitempty"` // why nothing can be stored there
}

// Finding is something that is wrong, and what to do about it.
type Finding struct {
	Host    string `json:"host"`
	Check   string `json:"check"` // one of the Check constants
	Problem string `json:"problem"`
	Remedy  string `json:"remedy"`
	Hint    bool   `json:"hint,omitempty"` // all works as it is, if slower
}

// What is checked.
const (
	CheckNames  = "names"
	CheckClock  = "clock"
	CheckDisk   = "disk"
	CheckFuse   = "fuse"
	CheckKernel = "kernel"
	CheckFiles  = "files"
	CheckTLS    = "tls"
)

// Answer is what a host said, and when it was asked, by the clock of the host that asked.
type Answer struct {
	Facts
	Sent, Received time.Time
}

// lookupTimeout is how long a name may take to resolve.
const lookupTimeout = 3 * time.Second

// Lookup finds the addresses of a host.
type Lookup func(ctx context.Context, host string) ([]string, error)

// Gather looks at this host for a process that others know as host. A nil lookup asks the system.
func Gather(ctx context.Context, c *conf.Conf, hostname string, lookup Lookup) Facts {
	if lookup == nil {
		lookup = net.DefaultResolver.LookupHost
	}
	f := Facts{Host: hostname, TimeMs: time.Now().UnixMilli(), Fuse: fuse(), Folders: folders(c), TLS: certificates(c)}
	f.Abilities = host.ProbeKernel()
	var name unix.Utsname
	if unix.Uname(&name) == nil {
		f.Kernel = unix.ByteSliceToString(name.Release[:])
	}
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) == nil {
		f.OpenFiles = int64(min(limit.Max, 1<<62))
	}
	f.Tiers = tierFindings(c, hostname)
	table := c.HostTable()
	seen := make(map[string]bool)
	for _, address := range append([]string{net.JoinHostPort(hostname, "0")}, c.MasterAddresses()...) {
		if h, _, err := net.SplitHostPort(address); err == nil && h != "" && !seen[h] {
			seen[h] = true
			f.Names = append(f.Names, resolve(ctx, h, table, lookup))
		}
	}
	return f
}

func resolve(ctx context.Context, host string, table map[string]string, lookup Lookup) Name {
	if address := table[host]; address != "" {
		return Name{Name: host, Addresses: []string{address}}
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	n := Name{Name: host}
	var err error
	if n.Addresses, err = lookup(ctx, host); err != nil {
		n.Error = err.Error()
	}
	return n
}

// fuse says why nothing can be mounted here.
func fuse() string {
	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return err.Error()
	}
	device.Close()
	if _, err := exec.LookPath("fusermount3"); err != nil && os.Geteuid() != 0 {
		return "users other than root need fusermount3, which is not installed"
	}
	return ""
}

// folders are those of a worker's tiers and of a master's journal, as far as they are configured.
func folders(c *conf.Conf) (list []Folder) {
	if tiers, err := c.Tiers(); err == nil {
		for level, tier := range tiers {
			for _, d := range tier.Dirs {
				list = append(list, folder("goosefs.worker.tieredstore.level"+strconv.Itoa(level)+".dirs.quota", d.Path, d.Quota))
			}
		}
	}
	return list
}

// FolderOf is what there is to know of the folder that a property names.
func FolderOf(c *conf.Conf, property string) Folder { return folder(property, c.String(property), 0) }

// folder looks at the nearest folder that exists: the process makes the others.
func folder(property, path string, quota int64) Folder {
	f := Folder{Property: property, Path: path, Quota: quota}
	at := path
	for {
		if _, err := os.Stat(at); err == nil || at == filepath.Dir(at) {
			break
		}
		at = filepath.Dir(at)
	}
	if err := unix.Access(at, unix.W_OK|unix.X_OK); err != nil {
		f.Error = err.Error()
		return f
	}
	var stat unix.Stat_t
	if unix.Stat(at, &stat) == nil {
		f.Disk = uint64(stat.Dev)
	}
	var disk unix.Statfs_t
	if unix.Statfs(at, &disk) == nil {
		unit := max(disk.Frsize, 1)
		f.Size, f.Free = int64(disk.Blocks)*unit, int64(disk.Bavail)*unit
	}
	return f
}

const (
	fewFiles    = 4096            // a worker has a file open for each that is read, and connections
	clocksApart = 2 * time.Second // of a difference that harms nothing
)

// Findings are what is wrong with one host.
func (f Facts) Findings() []Finding {
	var found []Finding
	add := func(check string, hint bool, problem, remedy string) {
		found = append(found, Finding{Host: f.Host, Check: check, Problem: problem, Remedy: remedy, Hint: hint})
	}
	for _, n := range f.Names {
		if n.Error != "" || len(n.Addresses) == 0 {
			add(CheckNames, false, fmt.Sprintf("the name %s does not resolve: %s", n.Name, cmp.Or(n.Error, "it has no address")),
				fmt.Sprintf("Add %s to DNS, or to /etc/hosts on %s, or set goosefs.network.hosts=%s=ADDRESS there.", n.Name, f.Host, n.Name))
		}
	}
	if own := f.loopback(); own != "" {
		add(CheckNames, true, fmt.Sprintf("it knows itself as %s, so its masters and workers listen on every address", own),
			fmt.Sprintf("To have them listen on one address, replace %s by the host's real address in /etc/hosts on %s, and start them again.", own, f.Host))
	}
	found = append(found, f.Tiers...)
	for _, p := range f.disks() {
		add(CheckDisk, false, p.Problem, p.Remedy)
	}
	for _, p := range f.TLS.findings(time.UnixMilli(f.TimeMs)) {
		add(CheckTLS, false, p.Problem, p.Remedy)
	}
	if f.OpenFiles > 0 && f.OpenFiles < fewFiles {
		add(CheckFiles, false, fmt.Sprintf("a process may have only %d files open", f.OpenFiles),
			fmt.Sprintf("Allow more: LimitNOFILE=1048576 in the unit, or a line with nofile in /etc/security/limits.conf on %s.", f.Host))
	}
	if f.Fuse != "" {
		add(CheckFuse, true, "nothing can be mounted: "+f.Fuse,
			"To mount there, run: modprobe fuse, and install fuse3. In a container, add --device /dev/fuse --cap-add SYS_ADMIN.")
	}
	for _, a := range host.KernelAbilities() {
		if has, tried := f.Abilities[a.Name]; tried && !has && f.Kernel != "" {
			add(CheckKernel, true, fmt.Sprintf("without %s, %s", a.Name, a.Without), fmt.Sprintf("If that matters, install Linux %s or later.", a.Since))
		}
	}
	return found
}

// loopback is the address of this host alone that its own name leads to, though other hosts belong to the cluster; "" if all is well.
func (f Facts) loopback() string {
	if len(f.Names) == 0 || len(f.Names[0].Addresses) == 0 || !allLoopback(f.Names[0].Addresses) {
		return ""
	}
	for _, other := range f.Names[1:] {
		if other.Name != f.Names[0].Name && !allLoopback(other.Addresses) {
			return f.Names[0].Addresses[0]
		}
	}
	return ""
}

func allLoopback(addresses []string) bool {
	return !slices.ContainsFunc(addresses, func(a string) bool {
		ip, err := netip.ParseAddr(a)
		return err != nil || !ip.IsLoopback()
	})
}

// disks finds folders that cannot be used, and disks that are smaller than what may be stored on them.
func (f Facts) disks() (found []Finding) {
	byDisk := make(map[uint64][]Folder)
	var order []uint64
	for _, d := range f.Folders {
		if d.Error != "" {
			found = append(found, Finding{
				Problem: fmt.Sprintf("nothing can be stored in %s (%s): %s", d.Path, d.Property, d.Error),
				Remedy:  "Make the folder writable for the user that runs goosefs, or choose another one by " + d.Property + ".",
			})
			continue
		}
		if d.Quota <= 0 || d.Size <= 0 {
			continue
		}
		if byDisk[d.Disk] == nil {
			order = append(order, d.Disk)
		}
		byDisk[d.Disk] = append(byDisk[d.Disk], d)
	}
	for _, disk := range order {
		var quota int64
		var paths, properties []string
		for _, d := range byDisk[disk] {
			quota += d.Quota
			paths, properties = append(paths, d.Path), append(properties, d.Property)
		}
		if size := byDisk[disk][0].Size; quota > size {
			found = append(found, Finding{
				Problem: fmt.Sprintf("the quota of %s is %s, and the disk has %s", strings.Join(paths, " and "), gigabytes(quota), gigabytes(size)),
				Remedy:  fmt.Sprintf("Lower %s to less than %s in all, and have the worker read it: systemctl reload goosefs-worker.", strings.Join(slices.Compact(properties), " and "), gigabytes(size)),
			})
		}
	}
	return found
}

func gigabytes(n int64) string { return strconv.FormatFloat(float64(n)/(1<<30), 'f', 2, 64) + "GB" }

// Clocks finds hosts whose clocks differ from those of most. Hosts that do not tell the time are left out.
func Clocks(answers []Answer) (found []Finding) {
	answers = slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return a.TimeMs == 0 })
	if len(answers) == 0 {
		return nil
	}
	ahead := make([]time.Duration, len(answers)) // of the clock of the host that asked
	for i, a := range answers {
		ahead[i] = time.UnixMilli(a.TimeMs).Sub(a.Sent.Add(a.Received.Sub(a.Sent) / 2))
	}
	sorted := slices.Sorted(slices.Values(ahead))
	common := sorted[(len(sorted)-1)/2]
	for i, a := range answers {
		by, way := ahead[i]-common, "ahead of"
		if by < 0 {
			by, way = -by, "behind"
		}
		if by-a.Received.Sub(a.Sent)/2 > clocksApart {
			found = append(found, Finding{
				Host: a.Host, Check: CheckClock,
				Problem: fmt.Sprintf("its clock is %s %s the others", by.Round(time.Second), way),
				Remedy:  fmt.Sprintf("Have the time of %s set by the network: timedatectl set-ntp true, or install chrony.", a.Host),
			})
		}
	}
	return found
}

// tierFindings are the likely mistakes in the tiers of a worker's configuration.
func tierFindings(c *conf.Conf, host string) (found []Finding) {
	for _, p := range c.TierProblems() {
		found = append(found, Finding{Host: host, Check: CheckDisk, Problem: p.String(), Remedy: "On " + host + ", " + p.Remedy + ". Then restart the worker.", Hint: p.Hint})
	}
	return found
}

// OversizedQuotas finds the disks of this host that are smaller than the quotas of the tiers that are configured on them.
func OversizedQuotas(c *conf.Conf) []Finding {
	return Facts{Folders: slices.DeleteFunc(folders(c), func(f Folder) bool { return f.Error != "" || !c.Set(f.Property) })}.disks()
}

// Certificates is what a process with TLS finds in its folder.
type Certificates struct {
	Folder    string    `json:"folder"`
	Error     string    `json:"error,omitempty"` // why they cannot be used
	Name      string    `json:"name,omitempty"`  // in its own; empty: it has none
	Own       *Validity `json:"own,omitempty"`
	Authority *Validity `json:"authority,omitempty"` // of the one that expires last
}

// Validity is the time in which a certificate is valid.
type Validity struct {
	From  time.Time `json:"from"`
	Until time.Time `json:"until"`
}

func certificates(c *conf.Conf) *Certificates {
	found := &Certificates{Folder: c.String("goosefs.security.tls.folder")}
	folder, err := pki.Open(found.Folder, nil)
	if strings.EqualFold(c.String("goosefs.security.tls.mode"), "OFF") && (err != nil || !certifies(folder.Load(), c.MasterAddresses())) {
		return nil
	}
	if err == nil && len(folder.Load().Authorities) == 0 {
		err = fmt.Errorf("%s has no %s", found.Folder, pki.AuthorityFile)
	}
	if err != nil {
		found.Error = err.Error()
		return found
	}
	has := folder.Load()
	last := slices.MaxFunc(has.Authorities, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	found.Authority = &Validity{last.NotBefore, last.NotAfter}
	if has.Own != nil {
		found.Name, found.Own = has.Name.String(), &Validity{has.Own.Leaf.NotBefore, has.Own.Leaf.NotAfter}
		if err := has.Check(time.Now()); err != nil {
			found.Error = err.Error()
		}
	}
	return found
}

// certifies reports whether credentials are those that one of these masters got without a token.
func certifies(has *pki.Credentials, masters []string) bool {
	return len(has.Authorities) > 0 && slices.ContainsFunc(masters, func(addr string) bool { return slices.Contains(has.Masters, addr) })
}

// expiryWarning is the longest time before a certificate's end that it is a problem.
const expiryWarning = 60 * 24 * time.Hour

// endsSoon is true only well after a renewal was due.
func (v *Validity) endsSoon(now time.Time) bool {
	return v != nil && v.Until.Sub(now) < min(v.Until.Sub(v.From)/4, expiryWarning)
}

// CertificateFindings are the problems of the certificates that a process in a role uses. They have only a problem and a remedy.
func CertificateFindings(c *conf.Conf, role conf.Role, now time.Time) []Finding {
	found := certificates(c).findings(now)
	dir := c.String("goosefs.proxy.tls.folder")
	if role != conf.RoleProxy || dir == "" {
		return found
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, pki.CertificateFile), filepath.Join(dir, pki.KeyFile))
	if err == nil && (&Validity{pair.Leaf.NotBefore, pair.Leaf.NotAfter}).endsSoon(now) { // else it may just be being replaced
		found = append(found, Finding{
			Problem: "the certificate for S3 clients expires on " + pair.Leaf.NotAfter.UTC().Format(time.RFC3339),
			Remedy:  "Put a new one into " + dir + ". No restart is needed.",
		})
	}
	return found
}

// findings have only a problem and a remedy.
func (c *Certificates) findings(now time.Time) (found []Finding) {
	const again = "Get a new one with goosefs tls join or issue, or from your own authority. No restart is needed."
	switch {
	case c == nil:
		return nil
	case c.Error != "":
		found = append(found, Finding{Problem: c.Error, Remedy: again})
	case c.Own.endsSoon(now):
		found = append(found, Finding{
			Problem: fmt.Sprintf("the certificate of %s expires on %s, and has not been renewed", c.Name, c.Own.Until.UTC().Format(time.RFC3339)),
			Remedy:  fmt.Sprintf("It renews by itself if the process can write to %s and the leading master has ca.key; see the process's log. %s", c.Folder, again),
		})
	}
	if c.Authority.endsSoon(now) {
		found = append(found, Finding{Problem: "the authority expires on " + c.Authority.Until.UTC().Format(time.RFC3339), Remedy: "Replace it as docs/operate/security.md describes."})
	}
	return found
}
