package run

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// ticket admits a host to its group. It is in a folder that the hosts share, from the start of the hub until all have joined. One that a
// killed job has left leads nowhere, and is replaced by the next hub of that name.
type ticket struct {
	Token string   `json:"token"`
	Hosts []string `json:"hosts"` // names and addresses of the hub's host, the best first
	Port  int      `json:"port"`
}

// digest makes a name for a file or a socket of any text.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:16])
}

// write replaces the file in one step. Only this user can read it.
func (t ticket) write(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".new-")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(checkPrivate(f), json.NewEncoder(f).Encode(t), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

func readTicket(path string) (t ticket, err error) {
	if dir, err := os.Open(filepath.Dir(path)); err == nil { // so NFS forgets that the file was absent
		dir.Close()
	}
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return t, err
	}
	defer f.Close()
	if err := checkPrivate(f); err != nil {
		return t, err
	}
	return t, json.NewDecoder(f).Decode(&t)
}

// checkPrivate refuses a file that another user could have written, or can read.
func checkPrivate(f *os.File) error {
	info, err := f.Stat()
	if err == nil && (int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid() || info.Mode().Perm()&0o077 != 0) {
		err = fmt.Errorf("%s is not private: it must belong to user %d, with mode 600", f.Name(), os.Geteuid())
	}
	return err
}

// ownNames returns the ways in which others may reach this host. preferred may be empty.
func ownNames(preferred string) (names []string) {
	own, _ := os.Hostname()
	candidates := []string{preferred, own}
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			candidates = append(candidates, n.IP.String())
		}
	}
	for _, name := range candidates {
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// tlsConfig returns the configuration for both ends of a connection to the hub. Each derives the same key from the token, and accepts only
// a peer that proves that key.
func tlsConfig(token string) (*tls.Config, error) {
	seed, err := hkdf.Key(sha256.New, []byte(token), nil, "goosefs run hub", ed25519.SeedSize)
	if err != nil {
		return nil, err
	}
	key := ed25519.NewKeyFromSeed(seed)
	certificate, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	return &tls.Config{
		MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, ClientAuth: tls.RequireAnyClientCert,
		Certificates:       []tls.Certificate{{Certificate: [][]byte{certificate}, PrivateKey: key}},
		InsecureSkipVerify: true, // of names and authorities; the key counts
		VerifyConnection: func(s tls.ConnectionState) error {
			if !key.Public().(ed25519.PublicKey).Equal(s.PeerCertificates[0].PublicKey) {
				return errors.New("the peer belongs to another job")
			}
			return nil
		},
	}, err
}
