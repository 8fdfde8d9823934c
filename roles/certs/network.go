// Package certs runs TLS for processes and people: it secures a process's network as configured, keeps its certificate fresh, and
// has the commands of goosefs tls. What certificates are is in package pki.
package certs

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
	"goosefs/internal/wire/enroll"
)

const (
	modeProperty   = "goosefs.security.tls.mode"
	folderProperty = "goosefs.security.tls.folder"
)

// Secure puts TLS on a network. A master or a worker needs a certificate for its role. A client needs only the authority's. Without a token
// or a mode, a process gets its certificate later: see [automatic].
func Secure(c *conf.Conf, network wire.Network, role pki.Role, log *slog.Logger) (wire.Network, error) {
	mode := strings.ToUpper(c.String(modeProperty))
	if tcp, public := network.(wire.TCP); public && mode == "OFF" {
		return automatic(c, tcp, role, log), nil
	}
	if _, private := network.(wire.Unix); private || mode == "OFF" {
		return network, nil
	}
	if c.String("goosefs.security.token.file") != "" {
		defer enroll.Lock(c.String(folderProperty))()
	}
	folder, err := pki.Open(c.String(folderProperty), log)
	if err != nil {
		return nil, fmt.Errorf("%s is %s: %w", modeProperty, mode, err)
	}
	if has := folder.Load(); role != pki.Client && !has.Name.Role.Includes(role) {
		if has.Own == nil {
			return nil, fmt.Errorf("a %s needs a %[1]s's certificate: %w", role, noKey(folder.Dir()))
		}
		return nil, fmt.Errorf("a %s needs a %[1]s's certificate, and %s has that of %s: run goosefs tls join with a token of goosefs tls token %[1]s", role, folder.Dir(), has.Name)
	}
	if mode == "OPTIONAL" {
		return wire.NewTLS(network, folder, wire.Optional, log), nil
	}
	return wire.NewTLS(network, folder, wire.Required, log), nil
}

// noKey says why a folder gives this process no certificate.
func noKey(dir string) error {
	key := filepath.Join(dir, pki.KeyFile)
	if _, err := os.Stat(key); err == nil {
		return fmt.Errorf("this user cannot read %s: use sudo, or change its owner", key)
	}
	return fmt.Errorf("there is no %s: run goosefs tls join", key)
}
