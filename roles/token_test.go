package roles

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"goosefs/conf"
	"goosefs/internal/pki"
)

func TestMasterDoesNotDropTheTLSOfItsToken(t *testing.T) {
	token, err := pki.ReadToken([]byte(pki.NewClusterToken()))
	if err != nil {
		t.Fatal(err)
	}
	files, err := token.Found("m1", time.Now())
	folder := filepath.Join(t.TempDir(), "tls")
	if err != nil || files.Write(folder) != nil {
		t.Fatal("no certificates:", err)
	}
	for property, refused := range map[string]bool{
		"goosefs.master.hostname=m1":              true,
		tlsModeProperty + "=REQUIRED":             false,
		tlsModeProperty + "=OFF":                  false,
		tokenFileProperty + "=" + folder + "/old": false,
	} {
		c := loadProperties(t, conf.RoleMaster, tlsFolderProperty+"="+folder, property)
		err := awaitCertificate(t.Context(), c, pki.Master, slog.New(slog.DiscardHandler))
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "--token-file") {
			t.Errorf("with %s: %v", property, err)
		}
	}
}
