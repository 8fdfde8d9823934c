package secrets

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/internal/host"
)

const (
	keyBytes     = 32
	idBytes      = 6
	keyFileBytes = 64 << 10 // at most

	// A sealed text is sealedPrefix, the id of its key, a dot, and nonce, cipher text and tag of AES-256-GCM in base64. It may stand in
	// the place of a URI's password.
	sealedPrefix = "goosefs-sealed-1."
)

// Keys seal secrets and open them. The zero value has none.
type Keys struct {
	keys []key
}

type key struct {
	id   string // derived from the key; not secret
	aead cipher.AEAD
}

// NewKey returns a random key as a line of a key file.
func NewKey() []byte {
	b := make([]byte, keyBytes)
	rand.Read(b)
	return append(base64.StdEncoding.AppendEncode(nil, b), '\n')
}

// CreateKeyFile writes a file with a new key that only its owner can read, unless the file exists. It is durable on return.
func CreateKeyFile(path string) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	_, err = f.Write(NewKey())
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	// A link never replaces the key that another process has made meanwhile. Some file systems have no links.
	if err := os.Link(f.Name(), path); err != nil && !errors.Is(err, fs.ErrExist) {
		if err := os.Rename(f.Name(), path); err != nil {
			return err
		}
	}
	return host.SyncDir(dir)
}

// ReadKeys reads a key file: see [ParseKeys].
func ReadKeys(path string) (Keys, error) {
	f, err := os.Open(path)
	if err != nil {
		return Keys{}, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, keyFileBytes))
	if err != nil {
		return Keys{}, err
	}
	keys, err := ParseKeys(text)
	if err != nil {
		return Keys{}, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}

// ParseKeys reads keys, one in each line: 32 bytes in base64. Empty lines and those that begin with # are skipped.
func ParseKeys(text []byte) (Keys, error) {
	var k Keys
	for i, line := range strings.Split(string(text), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		raw, err := base64.StdEncoding.DecodeString(line)
		if err != nil || len(raw) != keyBytes {
			return Keys{}, fmt.Errorf("line %d is not a key of %d bytes in base64", i+1, keyBytes)
		}
		one, err := deriveKey(raw)
		if err != nil {
			return Keys{}, err
		}
		k = k.And(Keys{[]key{one}})
	}
	if len(k.keys) == 0 {
		return k, errors.New("it holds no key")
	}
	return k, nil
}

func deriveKey(raw []byte) (key, error) {
	derived, err := hkdf.Key(sha256.New, raw, nil, sealedPrefix, keyBytes+idBytes)
	if err != nil {
		return key{}, err
	}
	block, err := aes.NewCipher(derived[:keyBytes])
	if err != nil {
		return key{}, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return key{hex.EncodeToString(derived[keyBytes:]), aead}, err
}

// IDs name the keys, in their order. They are not secret.
func (k Keys) IDs() []string {
	var ids []string
	for _, one := range k.keys {
		ids = append(ids, one.id)
	}
	return ids
}

// Format implements [fmt.Formatter]: only the ids are shown.
func (k Keys) Format(f fmt.State, _ rune) { fmt.Fprint(f, k.IDs()) }

// And returns these keys, followed by those of other that are not among them.
func (k Keys) And(other Keys) Keys {
	all := Keys{slices.Clone(k.keys)}
	for _, one := range other.keys {
		if all.find(one.id) == nil {
			all.keys = append(all.keys, one)
		}
	}
	return all
}

func (k Keys) find(id string) cipher.AEAD {
	for _, one := range k.keys {
		if one.id == id {
			return one.aead
		}
	}
	return nil
}

// Seal encrypts a secret with the key id. It opens only with the same purpose. ok is false if there is no such key.
func (k Keys) Seal(id, secret, purpose string) (sealed string, ok bool) {
	aead := k.find(id)
	if aead == nil {
		return "", false
	}
	return sealedPrefix + id + "." + base64.RawURLEncoding.EncodeToString(aead.Seal(nil, nil, []byte(secret), []byte(purpose))), true
}

// Open decrypts what Seal returned. ok is false if the key is missing, or the text or its purpose has changed.
func (k Keys) Open(sealed, purpose string) (secret string, ok bool) {
	id, is := SealedWith(sealed)
	aead := k.find(id)
	if !is || aead == nil {
		return "", false
	}
	raw, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(sealed, sealedPrefix+id+"."))
	if err != nil {
		return "", false
	}
	plain, err := aead.Open(nil, nil, raw, []byte(purpose))
	return string(plain), err == nil
}

// SealedWith says whether a text is sealed, and with which key.
func SealedWith(text string) (id string, sealed bool) {
	rest, sealed := strings.CutPrefix(text, sealedPrefix)
	if !sealed {
		return "", false
	}
	id, _, _ = strings.Cut(rest, ".")
	return id, true
}

// HoldsSealed says whether a text is sealed, or is a URI with a sealed password.
func HoldsSealed(text string) bool {
	_, password, _, _ := CutPassword(text)
	return strings.HasPrefix(text, sealedPrefix) || strings.HasPrefix(password, sealedPrefix)
}
