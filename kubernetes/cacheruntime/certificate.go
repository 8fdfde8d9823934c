package cacheruntime

// Fluid issues no certificates. So the class gives each pod a Secret with an authority, and the pod issues its own. Unlike an authority that
// masters create for a token, this one outlasts their pods.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"goosefs/internal/pki"
	"goosefs/internal/wire"
)

const authorityFolder = "/etc/goosefs-authority"

// tlsFolder has the certificate of the container, which its process renews there.
func tlsFolder() string { return filepath.Join(os.TempDir(), "goosefs-tls") }

// certify writes the certificate of a pod with Fluid's role master, worker or client.
func certify(authority, folder, role, pod string, now time.Time) error {
	files, err := pki.Read(authority)
	var has *pki.Credentials
	if err == nil {
		has, err = pki.Files{pki.AuthorityFile: files[pki.AuthorityFile], pki.AuthorityKeyFile: files[pki.AuthorityKeyFile]}.Parse()
	}
	name := pki.Name{Role: pki.Role(role), User: pod}
	if name.Role == pki.Client {
		name.Role = pki.Mount
	}
	if err == nil {
		files, err = has.NewFiles(name, now, pki.Life)
	}
	if err != nil {
		return fmt.Errorf("the Secret goosefs-authority at %s needs %s and %s of goosefs tls init: %w", authority, pki.AuthorityFile, pki.AuthorityKeyFile, err)
	}
	return files.Write(folder)
}

// podNetwork shows the certificate in a folder. The pod of a DataLoad has none, because Fluid gives it no Secret.
func podNetwork(folder string) (wire.Network, error) {
	if _, err := os.Stat(folder); errors.Is(err, fs.ErrNotExist) {
		return wire.TCP{}, nil
	}
	own, err := pki.Open(folder, nil)
	if err != nil {
		return nil, err
	}
	return wire.NewTLS(wire.TCP{}, own, wire.Required, nil), nil
}
