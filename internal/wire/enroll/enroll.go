// Package enroll turns a token into a host's certificate. [pki.Request] has the proofs, ask.go the exchange with the masters, and
// meet.go how the masters of a new cluster get their authority.
package enroll

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
)

// Pauses between two rounds of asking. They grow from the first to the second.
const (
	minPause = 100 * time.Millisecond
	maxPause = time.Second
)

// ErrStopped is the error of a process that was told to stop while it waited.
var ErrStopped = errors.New("stopped before this host had a certificate")

// Process is a process that needs a certificate before it starts.
type Process struct {
	Network   wire.Network // without TLS
	TokenFile string
	Folder    string
	Name      string // of the host
	Role      pki.Role
	Masters   []string // their addresses for clients; for a master, those of their journals

	Own, Listen string // of a master: its journal address in Masters, and the address to listen on

	Log     *slog.Logger
	Waiting func(what string) // is told what the process waits for, when that changes
}

// Run returns when the folder has a certificate for the role. It fails if all masters refuse the token. The token file may be gone
// once the certificate is there.
func (p Process) Run(ctx context.Context) error {
	has, err := Installed(p.Folder)
	if err != nil {
		return err
	}
	if info, err := os.Stat(p.TokenFile); Suffices(has, p.Role) && (err != nil || !info.Mode().IsRegular()) {
		return nil
	}
	token, _, err := ReadTokenFile(p.TokenFile)
	switch p.Role = RoleWith(token, p.Role); {
	case err != nil:
		return err
	case has != nil && has.Contradicts(token):
		return OtherCluster(p.Folder)
	case Suffices(has, p.Role) && has.Adopt(token) != nil:
		return has.Adopt(token).Write(p.Folder)
	case Suffices(has, p.Role):
		return nil
	}
	if err := CheckRole(token, p.Role); err != nil {
		return err
	}
	if has != nil && has.Authority != nil { // a crash came before this master's own certificate
		files, err := has.NewFiles(pki.Name{Role: pki.Master, User: p.Name}, time.Now(), pki.Life)
		if err != nil {
			return err
		}
		return p.install(files)
	}
	h := Host{Network: p.Network, Masters: without(p.Masters, p.Own), Token: token, Name: p.Name, Role: p.Role}
	ask := func() (pki.Files, Answers, string, error) {
		files, answers, err := h.Ask(ctx)
		return files, answers, "a master to issue this host's certificate", err
	}
	if p.Role == pki.Master && token.IsCluster() && has == nil {
		f := &founder{first: slices.Min(p.Masters) == p.Own}
		stop, err := f.listen(h, p.Listen, p.Log)
		if err != nil {
			return err
		}
		defer stop()
		ask = func() (pki.Files, Answers, string, error) { return f.ask(ctx, h, p.Log) }
	}
	return p.await(ctx, ask)
}

// RoleWith is the role that a host needs, given its token. One that only mounts and is given an administrator's token is to administer.
func RoleWith(token pki.Token, role pki.Role) pki.Role {
	if role == pki.Client && token.Name.Role == pki.Admin {
		return pki.Admin
	}
	return role
}

// CheckRole refuses a token that does not admit a role.
func CheckRole(token pki.Token, role pki.Role) error {
	if !token.Name.Role.Includes(role) {
		return fmt.Errorf("this token admits no %s: run goosefs tls token %[1]s on a master for one that does", role)
	}
	return nil
}

func (p Process) install(files pki.Files) error {
	return Install(p.Folder, files, func(has *pki.Credentials) bool { return Suffices(has, p.Role) })
}

// await asks until a master grants the files, or another process of this host has got them.
func (p Process) await(ctx context.Context, ask func() (pki.Files, Answers, string, error)) error {
	said := ""
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		files, answers, waitsFor, err := ask()
		switch {
		case err != nil:
			return err
		case files != nil:
			return p.install(files)
		case answers.Count(Refused) > 0 && answers.Count(Refused, Behind) == len(answers):
			return fmt.Errorf("the masters refuse the token: %s", answers)
		}
		if now := fmt.Sprint(waitsFor, answers.Count(Refused), answers.Count(Plain), answers.Count(Behind)); now != said && ctx.Err() == nil {
			said = now
			p.Log.Info("this host has no certificate yet: waiting", "for", waitsFor, "answers", answers.String())
			p.Waiting(waitsFor)
		}
		if !retry.Sleep(ctx, pause/2+rand.N(pause/2)) {
			return ErrStopped
		}
		if has, err := Installed(p.Folder); err != nil || Suffices(has, p.Role) {
			return err
		}
	}
}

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
