package offline

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"goosefs/internal/pki"
	"goosefs/internal/secrets"
	"goosefs/metastore"

	"github.com/klauspost/compress/gzip"
)

// The file of a backup is an image of the namespace, compressed by gzip. The files that all masters of a cluster with TLS share follow the
// image, sealed with the key for secrets. A backup stored by release 0.6 or earlier ends with the image.

const (
	purpose    = "the certificate authority in a backup"
	mostSealed = 4 << 20 // bytes
)

// BackupAuthority is a cluster's certificate authority, token key and revocations in sealed form. It is empty if a backup has none.
type BackupAuthority string

// SealBackup seals what masters share of a folder's files, with the first of the keys.
func SealBackup(files pki.Files, keys secrets.Keys) (BackupAuthority, error) {
	shared := pki.Files{}
	for _, name := range []string{pki.AuthorityFile, pki.AuthorityKeyFile, pki.TokenKeyFile, pki.RevokedFile, pki.StatementFile} {
		if files[name] != nil {
			shared[name] = files[name]
		}
	}
	if len(keys.IDs()) == 0 {
		return "", errors.New("there is no key for secrets")
	}
	text, err := json.Marshal(shared)
	sealed, _ := keys.Seal(keys.IDs()[0], string(text), purpose)
	return BackupAuthority(sealed), err
}

// Open returns the files that were sealed.
func (a BackupAuthority) Open(keys secrets.Keys) (files pki.Files, err error) {
	text, ok := keys.Open(string(a), purpose)
	switch id, _ := secrets.SealedWith(string(a)); {
	case ok:
		return files, json.Unmarshal([]byte(text), &files)
	case slices.Contains(keys.IDs(), id):
		return nil, errors.New("the certificate authority in the backup is damaged")
	default:
		return nil, fmt.Errorf("the backup was sealed with the key %s, and this is another one (%s)", id, strings.Join(keys.IDs(), ", "))
	}
}

// WriteBackup writes a backup.
func WriteBackup(w io.Writer, image io.WriterTo, a BackupAuthority) error {
	z, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if err != nil {
		return err
	}
	if _, err = image.WriteTo(z); err == nil {
		_, err = io.WriteString(z, string(a))
	}
	return errors.Join(err, z.Close())
}

// CheckBackup reads a whole backup, and fails if this program could not restore it.
func CheckBackup(path string) (BackupAuthority, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	var rest []byte
	z, err := gzip.NewReader(f)
	if err == nil {
		err = metastore.CheckImage(z)
	}
	if err == nil {
		rest, err = io.ReadAll(io.LimitReader(z, mostSealed))
	}
	if err != nil {
		return "", fmt.Errorf("%s is not a backup that this program can restore: %w", path, err)
	}
	return BackupAuthority(rest), nil
}

// StagedBackup is where goosefs join leaves a copy of a backup for the master of an empty journal folder. That master removes it once it has a journal.
func StagedBackup(journal string) string { return filepath.Join(journal, "RESTORE.gz") }
