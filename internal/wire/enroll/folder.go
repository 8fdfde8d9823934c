package enroll

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/pki"
)

// ReadTokenFile reads a token. It also returns the file's contents.
func ReadTokenFile(path string) (pki.Token, []byte, error) {
	f, err := os.Open(path)
	if err != nil {
		// The name is left out: it may be the token itself, typed in place of its file.
		return pki.Token{}, nil, fmt.Errorf("cannot open the token file: %w; goosefs token > FILE makes one", errors.Unwrap(err))
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, 4<<10))
	if err != nil {
		return pki.Token{}, nil, err
	}
	token, err := pki.ReadToken(text)
	if err != nil {
		return pki.Token{}, nil, fmt.Errorf("%s: %w", path, err)
	}
	return token, text, nil
}

// lockTimeout bounds the wait for a folder's lock, which any user of the host can take.
const lockTimeout = 5 * time.Second

// Lock keeps the processes of a host from seeing each other's half-written folder. A missing folder needs no lock.
func Lock(dir string) (unlock func()) {
	f, err := os.Open(dir)
	if err != nil {
		return func() {}
	}
	for end := time.Now().Add(lockTimeout); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if !errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
			break
		}
	}
	return func() { f.Close() }
}

// Installed returns the credentials in a folder, or nil if it has none.
func Installed(dir string) (*pki.Credentials, error) {
	defer Lock(dir)()
	return read(dir)
}

func read(dir string) (*pki.Credentials, error) {
	files, err := pki.Read(dir)
	if err != nil || files[pki.AuthorityFile] == nil {
		return nil, err
	}
	has, err := files.Parse()
	if err != nil { // a crash may have come between the key and its certificate
		delete(files, pki.KeyFile)
		has, err = files.Parse()
	}
	if err != nil {
		return nil, fmt.Errorf("the certificates in %s: %w", dir, err)
	}
	return has, nil
}

// Suffices reports whether a process in a role can run with these credentials, which may be nil. A master renews its own.
func Suffices(has *pki.Credentials, role pki.Role) bool {
	return has != nil && has.Own != nil && has.Name.Role.Includes(role) && (has.Authority != nil || time.Now().Before(has.Own.Leaf.NotAfter))
}

// OtherCluster is the error about a folder whose certificates do not belong to a token's cluster.
func OtherCluster(dir string) error {
	return fmt.Errorf("%s has the certificates of another cluster than the token: use that cluster's token, or move the folder away", dir)
}

// Install writes the files that a host was granted, unless keep says that those which are there by now will do. It replaces no other
// cluster's files.
func Install(dir string, files pki.Files, keep func(*pki.Credentials) bool) error {
	granted, err := files.Parse()
	if err != nil {
		return fmt.Errorf("the certificates from the master: %w", err)
	}
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := (pki.Files{}).Write(dir); err != nil {
			return err
		}
	}
	defer Lock(dir)()
	switch has, err := read(dir); {
	case err != nil:
		return err
	case has != nil && !has.Trusts(granted):
		return OtherCluster(dir)
	case keep(has):
		return nil
	}
	keepSecretsKeys(dir, files)
	return files.Write(dir)
}

// keepSecretsKeys adds the keys that a folder has to those that are to replace them: backups may need them.
func keepSecretsKeys(dir string, files pki.Files) {
	if old, _ := os.ReadFile(filepath.Join(dir, pki.SecretsKeyFile)); files[pki.SecretsKeyFile] != nil {
		for line := range bytes.Lines(old) {
			if !bytes.Contains(files[pki.SecretsKeyFile], bytes.TrimSpace(line)) {
				files[pki.SecretsKeyFile] = fmt.Appendf(nil, "%s\n%s", bytes.TrimSpace(files[pki.SecretsKeyFile]), line)
			}
		}
	}
}

// NoteMasters adds addresses to the [pki.MastersFile] of a folder. Other processes of this host may have listed theirs.
func NoteMasters(dir string, addresses []string) error {
	text, _ := os.ReadFile(filepath.Join(dir, pki.MastersFile)) // one that cannot be read is replaced
	known := strings.Fields(string(text))
	added := slices.DeleteFunc(slices.Clone(addresses), func(addr string) bool { return slices.Contains(known, addr) })
	if len(added) == 0 {
		return nil
	}
	return pki.Files{pki.MastersFile: []byte(strings.Join(append(known, added...), "\n") + "\n")}.Write(dir)
}
