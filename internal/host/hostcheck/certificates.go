package hostcheck

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
)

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
