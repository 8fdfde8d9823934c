// Package pkitest makes folders with certificates for tests.
package pkitest

import (
	"testing"
	"time"

	"goosefs/internal/pki"
)

// Authority is that of a test's cluster.
type Authority struct {
	*pki.Credentials
	t testing.TB
}

// New makes an authority, which is two years old.
func New(t testing.TB) Authority {
	t.Helper()
	a, err := pki.NewAuthority(time.Now().Add(-2 * pki.Life))
	if err != nil {
		t.Fatal(err)
	}
	return Authority{a.Credentials(), t}
}

// Files are those of a certificate that was issued age ago. It is expired if that is more than [pki.Life].
func (a Authority) Files(role pki.Role, user string, age time.Duration) pki.Files {
	a.t.Helper()
	files, err := a.NewFiles(pki.Name{Role: role, User: user}, time.Now().Add(-age), pki.Life)
	if err != nil {
		a.t.Fatal(err)
	}
	return files
}

// Folder has a new certificate.
func (a Authority) Folder(role pki.Role, user string) *pki.Folder {
	a.t.Helper()
	return Folder(a.t, a.Files(role, user, 0))
}

// Folder writes files to a temporary folder, and opens it.
func Folder(t testing.TB, files pki.Files) *pki.Folder {
	t.Helper()
	dir := t.TempDir()
	if err := files.Write(dir); err != nil {
		t.Fatal(err)
	}
	f, err := pki.Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	return f
}
