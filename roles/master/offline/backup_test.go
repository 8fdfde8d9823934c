package offline

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"goosefs/internal/pki"
	"goosefs/internal/secrets"
)

// TestReleasedAuthority opens the authority in a backup of release 0.7. The folder also has the files of the master that wrote it. The keys
// are made up.
func TestReleasedAuthority(t *testing.T) {
	const folder = "testdata/25fc2cf"
	read := func(name string) []byte {
		text, err := os.ReadFile(filepath.Join(folder, name))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	sealed, err := CheckBackup(filepath.Join(folder, "backup.gz"))
	if err != nil {
		t.Fatal(err)
	}
	keys, err := secrets.ParseKeys(read(pki.SecretsKeyFile))
	if err != nil {
		t.Fatal(err)
	}
	files, err := sealed.Open(keys)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{pki.AuthorityFile, pki.AuthorityKeyFile, pki.TokenKeyFile, pki.RevokedFile, pki.StatementFile} {
		if !bytes.Equal(files[name], read(name)) {
			t.Errorf("the backup's %s is not the master's:\n%s", name, files[name])
		}
	}
	if _, err := sealed[:len(sealed)-9].Open(keys); err == nil {
		t.Error("a truncated authority opens")
	}
}
