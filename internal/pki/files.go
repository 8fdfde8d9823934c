package pki

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// The files of a folder. The first three are named as in a Secret of Kubernetes.
const (
	AuthorityFile    = "ca.crt" // one or more
	CertificateFile  = "tls.crt"
	KeyFile          = "tls.key"
	AuthorityKeyFile = "ca.key" // only where certificates are issued
	RevokedFile      = "revoked"
	TokenKeyFile     = "token.key"      // on masters: the secret of the cluster token
	SecretsKeyFile   = "secrets.key"    // on masters that have made their authority themselves: a key for the credentials of sources
	StatementFile    = "revoked.signed" // see [Statement]
	MastersFile      = "masters"        // the masters' addresses, one in a line: processes that call these use the folder without a setting
)

// Files are the contents of a folder, by name.
type Files map[string][]byte

// fileNames are in the order of writing: a certificate comes when all that it needs is there.
func fileNames() []string {
	return []string{MastersFile, SecretsKeyFile, TokenKeyFile, AuthorityKeyFile, AuthorityFile, RevokedFile, StatementFile, KeyFile, CertificateFile}
}

// Mode is the mode of a file: keys are their owner's alone.
func Mode(name string) fs.FileMode {
	if filepath.Ext(name) == ".key" {
		return 0o600
	}
	return 0o644
}

// Read reads a folder. It leaves out files that are not there, and keys that are another user's.
func Read(dir string) (Files, error) {
	files := Files{}
	for _, name := range fileNames() {
		text, err := os.ReadFile(filepath.Join(dir, name))
		switch {
		case err == nil:
			files[name] = text
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission) && Mode(name) == 0o600:
		default:
			return nil, err
		}
	}
	return files, nil
}

// Write replaces files of a folder, each at once and durably. What root writes belongs to the owner of the folder, and a new folder
// to the owner of the one above: that user runs the processes.
func (f Files) Write(dir string) error {
	_, absent := os.Stat(dir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	folder, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer folder.Close()
	if absent != nil {
		inherit(folder, filepath.Dir(filepath.Clean(dir)))
	}
	for _, name := range fileNames() {
		if text, ok := f[name]; ok {
			if err := replace(dir, name, text); err != nil {
				return err
			}
		}
	}
	return folder.Sync()
}

func replace(dir, name string, text []byte) error {
	f, err := os.CreateTemp(dir, "."+name+".")
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	err = errors.Join(err, f.Chmod(Mode(name)))
	inherit(f, dir)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), filepath.Join(dir, name))
	}
	if err != nil {
		os.Remove(f.Name())
	}
	return err
}

// inherit gives a file to the owner of a folder, if this process may. A mount may not, and writes only what everybody can read.
func inherit(f *os.File, from string) {
	if info, err := os.Stat(from); err == nil && os.Geteuid() == 0 {
		owner := info.Sys().(*syscall.Stat_t)
		f.Chown(int(owner.Uid), int(owner.Gid))
	}
}

// EncodeCertificates is the text of a file with certificates.
func EncodeCertificates(list ...*x509.Certificate) (text []byte) {
	for _, c := range list {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}

// ParseCertificates reads one or more certificates.
func ParseCertificates(text []byte) (list []*x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	if len(list) == 0 {
		return nil, errors.New("no certificate in PEM format")
	}
	return list, nil
}

// EncodeKey is the text of a file with a private key.
func EncodeKey(key crypto.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}
