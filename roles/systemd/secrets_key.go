package systemd

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"goosefs/internal/secrets"
)

const (
	keyProperty = "goosefs.master.secrets.key.file"
	keyFolder   = "_secrets" // beside those of the hosts; no host is called so
	keyFile     = "secrets.key"
)

// makesKey says whether the masters get the key for secrets from here. A manifest may name a file of its own.
func (c cluster) makesKey() bool {
	return cmp.Or(c.runtime.Properties[keyProperty], c.runtime.Master.Properties[keyProperty]) == ""
}

// keyProperties tell a master where its key is.
func (c cluster) keyProperties() map[string]string {
	if !c.makesKey() {
		return nil
	}
	return map[string]string{keyProperty: filepath.Join(confDir, keyFile)}
}

// keys are the key files of the masters: copies of the one in out, which the first call makes.
func (c cluster) keys(out string) (files []file, err error) {
	if !c.makesKey() {
		return nil, nil
	}
	path := filepath.Join(out, keyFolder, keyFile)
	if err := secrets.CreateKeyFile(path); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if _, err := secrets.ParseKeys(text); err != nil {
		return nil, fmt.Errorf("%s: %w; copy %s from a master there", path, err, filepath.Join(confDir, keyFile))
	}
	text = append(bytes.TrimSpace(text), '\n') // the install script appends lines
	for _, host := range c.masters {
		files = append(files, file{host, keyFile, text, 0o600})
	}
	return files, nil
}
