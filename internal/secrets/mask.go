// Package secrets keeps what is secret out of what people read, and encrypts it for what is stored.
package secrets

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// MaskURI hides the password in a URI, scheme://user:password@host/path, and the signature of a SAS. The rest stays, so that the URI still says what it names.
func MaskURI(uri string) string {
	before, _, after, found := CutPassword(uri)
	if !found {
		return MaskSignatures(uri)
	}
	return MaskSignatures(before + "******" + after)
}

var signature = regexp.MustCompile(`(?i)((?:^|[?&;=])sig=)[^&;\s"'<]+`)

// MaskSignatures hides the secret part of each shared access signature of Azure in a text.
func MaskSignatures(text string) string { return signature.ReplaceAllString(text, "${1}******") }

// CutPassword cuts a URI around its password.
func CutPassword(uri string) (before, password, after string, found bool) {
	scheme, rest, ok := strings.Cut(uri, "://")
	if !ok {
		return uri, "", "", false
	}
	end := strings.IndexAny(rest, "/?#")
	if end < 0 {
		end = len(rest)
	}
	// The last @ ends it: a password may have one in it.
	at := strings.LastIndexByte(rest[:end], '@')
	if at < 0 && !endsInPort(rest[:end]) { // or a slash: keys of S3 have some
		at = strings.LastIndexByte(rest, '@')
	}
	if at < 0 {
		return uri, "", "", false
	}
	user, password, has := strings.Cut(rest[:at], ":")
	if !has {
		return uri, "", "", false
	}
	return uri[:len(scheme)+len("://")+len(user)+1], password, rest[at:], true
}

// endsInPort says whether host may be a host with or without a port: it is no user with the beginning of a password.
func endsInPort(host string) bool {
	if strings.HasPrefix(host, "[") {
		return true
	}
	_, port, _ := strings.Cut(host, ":")
	return strings.Trim(port, "0123456789") == ""
}

// Protect is called before a secret is written to w. If that is a regular file, as after a shell's > or >>, it gets the mode 600.
// A file whose mode this process cannot change is like a pipe: whoever has opened it decides who reads it.
func Protect(w io.Writer) {
	if f, ok := w.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			_ = f.Chmod(0o600)
		}
	}
}

// WriteFile replaces a file by one of mode 600. Whoever has the old file open does not see the new contents.
func WriteFile(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		os.Remove(f.Name())
	}
	return err
}
