package pki

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Folder is where a process finds its credentials. Others may replace the files while it runs.
type Folder struct {
	log  *slog.Logger
	find func() string // may be nil

	mu struct {
		sync.Mutex
		dir   string       // empty: the credentials are fixed
		files Files        // as last read, good or not
		good  *Credentials // the last that made sense, with all revocations that this process has heard of
	}
}

// Open reads a folder. log may be nil.
func Open(dir string, log *slog.Logger) (*Folder, error) {
	f := Empty(log)
	f.mu.dir = dir
	var err error
	if f.mu.files, err = Read(dir); err == nil {
		f.mu.good, err = f.mu.files.Parse()
	}
	if err != nil {
		return nil, fmt.Errorf("the certificates in %s: %w", dir, err)
	}
	return f, nil
}

// Empty is a folder without credentials, until [Folder.Follow] says where they are. log may be nil.
func Empty(log *slog.Logger) *Folder {
	f := &Folder{log: cmp.Or(log, slog.New(slog.DiscardHandler))}
	f.mu.good = &Credentials{}
	return f
}

// Follow takes the credentials from dir from now on. It need not exist yet.
func (f *Folder) Follow(dir string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.dir = dir
}

// Search has the folder follow the first directory that find returns. find is called now, and then by [Folder.Found].
func (f *Folder) Search(find func() string) {
	f.find = find
	f.Found()
}

// Found reports whether the search of [Folder.Search] has ended, if there is one.
func (f *Folder) Found() bool {
	if f.find != nil && f.Dir() == "" {
		f.Follow(f.find())
	}
	return f.find == nil || f.Dir() != ""
}

// Dir is where the credentials come from; empty if they are fixed.
func (f *Folder) Dir() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.dir
}

// Fixed is a folder in memory, whose files never change.
func Fixed(files Files) (f *Folder, err error) {
	f = Empty(nil)
	f.mu.good, err = files.Parse()
	return f, err
}

// Load returns the credentials that are in the folder now. While its files make no sense, as in the middle of a replacement, it
// returns the last that did.
func (f *Folder) Load() *Credentials {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.dir == "" {
		return f.mu.good
	}
	files, err := Read(f.mu.dir)
	if maps.EqualFunc(files, f.mu.files, bytes.Equal) {
		return f.mu.good
	}
	f.mu.files = files
	var c *Credentials
	if err == nil {
		c, err = files.Parse()
	}
	if err == nil && c.Own == nil && f.mu.good.Own != nil {
		err = errors.New(KeyFile + " is gone")
	}
	if err != nil {
		f.log.Warn("cannot reload the certificates: the process goes on with those it has", "folder", f.mu.dir, "err", err)
		return f.mu.good
	}
	if c.Own != nil && (f.mu.good.Own == nil || !c.Own.Leaf.Equal(f.mu.good.Own.Leaf)) {
		f.log.Info("loaded a new certificate", "name", c.Name.String(), "until", stamp(c.Own.Leaf.NotAfter))
	}
	c.Revoked = c.Revoked.With(f.mu.good.Revoked)
	f.mu.good = c
	return c
}

// Revoke adds revocations. They hold from now on, and after a restart if the folder can be written. If it cannot, the masters tell
// them again.
func (f *Folder) Revoke(more Revoked) {
	f.Load()
	f.mu.Lock()
	defer f.mu.Unlock()
	c := *f.mu.good
	c.Revoked = c.Revoked.With(more)
	if text := c.Revoked.Encode(); !bytes.Equal(text, f.mu.good.Revoked.Encode()) {
		f.mu.good = &c
		if err := (Files{RevokedFile: text}).Write(f.mu.dir); err != nil {
			f.log.Debug("revocations are kept in memory only", "err", err)
		}
	}
}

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

// Revoked has for a name the second up to which its certificates are void, by the time from which they are valid. A value is never
// changed once it is shared.
type Revoked map[Name]time.Time

// Has says whether a certificate is revoked.
func (r Revoked) Has(c *x509.Certificate) bool {
	name, _ := NameOf(c)
	return r.Covers(name, c.NotBefore)
}

// Covers says whether what was issued to a name at some time is revoked.
func (r Revoked) Covers(name Name, issued time.Time) bool {
	until, ok := r[name]
	return ok && issued.Unix() <= until.Unix()
}

// Next is the first second from now on that is not revoked for a name: that of its next certificate, or revocation.
func (r Revoked) Next(name Name, now time.Time) time.Time {
	if r.Covers(name, now) {
		now = r[name].Add(time.Second)
	}
	return now.Truncate(time.Second)
}

// With has the revocations of both. None is ever taken back, so it does not matter how old either is.
func (r Revoked) With(other Revoked) Revoked {
	both := Revoked{}
	maps.Copy(both, r)
	for name, until := range other {
		if !both.Covers(name, until) {
			both[name] = until
		}
	}
	return both
}

// Lines describes the revocations to a person.
func (r Revoked) Lines() (lines []string) {
	for name, until := range r {
		lines = append(lines, fmt.Sprintf("%s %s %s", name.Role, name.User, stamp(until)))
	}
	slices.Sort(lines)
	return lines
}

// Encode writes a line for each name: role, user and time.
func (r Revoked) Encode() []byte {
	var lines []string
	for name, until := range r {
		role, user := name.Stored()
		lines = append(lines, fmt.Sprintf("%s %s %s\n", role, user, stamp(until)))
	}
	slices.Sort(lines)
	return []byte(strings.Join(lines, ""))
}

// ParseRevoked is the inverse of [Revoked.Encode].
func ParseRevoked(text []byte) (Revoked, error) {
	r := Revoked{}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if len(words) != 3 {
			return nil, fmt.Errorf("revocation %q: want a role, a user and a time", line)
		}
		name := StoredName(words[0], words[1])
		until, err := time.Parse(time.RFC3339, words[2])
		if err == nil {
			err = name.Check()
		}
		if err != nil {
			return nil, fmt.Errorf("revocation %q: %w", line, err)
		}
		if !r.Covers(name, until) {
			r[name] = until
		}
	}
	return r, nil
}
