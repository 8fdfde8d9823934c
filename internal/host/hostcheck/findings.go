package hostcheck

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/pki"
)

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
