package systemd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/pki"
	"goosefs/internal/secrets"
)

const (
	modeProperty     = "goosefs.security.tls.mode"
	folderProperty   = "goosefs.security.tls.folder"
	networksProperty = "goosefs.security.unverified.networks"

	authorityFolder = "_authority" // beside those of the hosts; no host is called so
	tlsFolder       = "tls"        // in that of a host
)

var renderedMode = regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(modeProperty) + `=(\w+)$`)

// modeIn is the TLS mode of the cluster that was rendered to a folder before. A new cluster requires TLS.
func modeIn(out string) (string, error) {
	entries, err := os.ReadDir(out)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	for _, e := range entries {
		if text, err := os.ReadFile(filepath.Join(out, e.Name(), conf.SiteFile)); err == nil {
			if m := renderedMode.FindSubmatch(text); m != nil {
				return string(m[1]), nil
			}
			return "OFF", nil
		}
	}
	return "REQUIRED", nil
}

// issues says whether the hosts get their certificates from here. A folder in the manifest is filled by another authority.
func (c cluster) issues() bool {
	return c.secured() && c.runtime.Properties[folderProperty] == ""
}

func (c cluster) secured() bool { return c.tls != "" && c.tls != "OFF" }

// uncertified returns the hosts that the cluster would refuse. Without TLS only masters get certificates, from each other. A host that only
// mounts may be in a named network.
func (c cluster) uncertified() []string {
	return slices.DeleteFunc(c.hosts(), func(host string) bool {
		return c.secured() || slices.Contains(c.masters, host) || !slices.Contains(c.workers, host) && c.runtime.Properties[networksProperty] != ""
	})
}

// nameOf is the name in a host's certificate.
func (c cluster) nameOf(host string) pki.Name {
	switch {
	case slices.Contains(c.masters, host):
		return pki.Name{Role: pki.Master, User: host}
	case slices.Contains(c.workers, host):
		return pki.Name{Role: pki.Worker, User: host}
	}
	return pki.Name{Role: pki.Mount, User: host}
}

// certificates makes the files of the authority and of each host. What an earlier call wrote to out stays as far as it still fits.
func (c cluster) certificates(out string, now time.Time) (files []file, err error) {
	if !c.issues() {
		return nil, nil
	}
	add := func(host, folder string, list pki.Files) {
		for name, text := range list {
			files = append(files, file{host, filepath.Join(folder, name), text, uint32(pki.Mode(name))})
		}
	}
	dir := filepath.Join(out, authorityFolder)
	own, err := pki.Read(dir)
	if err == nil && len(own) == 0 {
		if own, err = newAuthority(out, c.hosts(), now); err == nil {
			add(authorityFolder, "", own)
		}
	}
	if err != nil {
		return nil, err
	}
	authority, err := own.Parse()
	if err == nil && authority.Authority == nil {
		err = pki.ErrNoAuthority
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	for _, host := range c.hosts() {
		had, err := pki.Read(filepath.Join(out, host, tlsFolder))
		if err == nil {
			had, err = authority.Refresh(had, c.nameOf(host), now)
		}
		if err != nil {
			return nil, err
		}
		add(host, tlsFolder, had)
	}
	return files, nil
}

func newAuthority(out string, hosts []string, now time.Time) (pki.Files, error) {
	for _, host := range hosts {
		if _, err := os.Stat(filepath.Join(out, host, tlsFolder)); err == nil {
			return nil, fmt.Errorf("%s has certificates, but their authority is gone: copy %s and %s from a master to %s",
				filepath.Join(out, host), pki.AuthorityFile, pki.AuthorityKeyFile, filepath.Join(out, authorityFolder))
		}
	}
	a, err := pki.NewAuthority(now)
	if err != nil {
		return nil, err
	}
	return a.Files()
}

// tlsScript is the part of the install script that keeps a host from leaving its cluster by mistake, and installs its certificate.
func (c cluster) tlsScript() string {
	var script strings.Builder
	if c.secured() {
		work := cmp.Or(c.runtime.Properties["goosefs.work.dir"], workDir)
		fmt.Fprintf(&script, "tls='%s'\n", strings.ReplaceAll(filepath.Join(work, tlsFolder), "'", `'\''`))
	}
	if c.tls == "REQUIRED" {
		script.WriteString(`site=$root/etc/goosefs/goosefs-site.properties
if grep -qs '^# Written by .goosefs systemd render' "$site" && ! grep -qs '^goosefs.security.tls.mode=' "$site" && [ ! -f "$root$tls/masters" ]; then
	echo "this host is in a cluster of 0.7 without TLS: render with --tls off, or with --tls optional and then --tls required" >&2
	exit 1
fi
`)
	}
	if c.issues() {
		script.WriteString(`if [ -f "$root$tls/ca.crt" ] && ! grep -qF -e "$(sed -n 2p "$root$tls/ca.crt")" tls/ca.crt; then
	echo "$tls is of another authority: copy ca.crt and ca.key from a master to the folder _authority and render again, or remove $tls" >&2
	exit 1
fi
[ -n "$root" ] || install -d -o goosefs -g goosefs "$(dirname "$tls")" "$tls"
cd tls
if [ -f ca.key ]; then
	put 600 goosefs:goosefs ca.key "$tls"
else
	rm -f "$root$tls/ca.key"
fi
put 644 goosefs:goosefs ca.crt "$tls"
# The host renews the certificate of its key by itself.
if ! cmp -s tls.key "$root$tls/tls.key"; then
	put 644 goosefs:goosefs tls.crt "$tls"
	put 600 goosefs:goosefs tls.key "$tls"
fi
cd ..
`)
	}
	return script.String()
}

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
