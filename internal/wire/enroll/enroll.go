// Package enroll turns a token into a host's certificate. [pki.Request] has the proofs, ask.go the exchange with the masters, and
// found.go how the masters of a new cluster get their authority.
package enroll

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"goosefs/internal/pki"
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
		select {
		case <-ctx.Done():
			return ErrStopped
		case <-time.After(pause/2 + rand.N(pause/2)):
		}
		if has, err := Installed(p.Folder); err != nil || Suffices(has, p.Role) {
			return err
		}
	}
}
