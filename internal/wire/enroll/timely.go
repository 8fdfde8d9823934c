package enroll

import (
	"crypto/x509"
	"fmt"
	"time"

	"goosefs/internal/pki"
)

// ClockTolerance is how far clocks may differ before a new certificate is refused.
const ClockTolerance = 5 * time.Minute

// IsValid reports whether a certificate is valid at some time.
func IsValid(c *x509.Certificate, now time.Time) bool {
	return !now.Add(ClockTolerance).Before(c.NotBefore) && !now.After(c.NotAfter)
}

// checkTimely refuses a new certificate that is not valid now. If the master's clock is the wrong one, the certificate would outlast the mistake.
func checkTimely(files pki.Files, now time.Time) error {
	list, err := pki.ParseCertificates(files[pki.CertificateFile])
	if err != nil || IsValid(list[0], now) { // Install refuses what cannot be read
		return nil
	}
	return fmt.Errorf("its clock shows %s, and this host's %s: set the one that is wrong", list[0].NotBefore.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
}
