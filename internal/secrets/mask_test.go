package secrets

import (
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestMaskURI(t *testing.T) {
	for uri, want := range map[string]string{
		"https://host/path":            "https://host/path",
		"https://user@host/path":       "https://user@host/path",
		"https://user:pw@host:80/path": "https://user:******@host:80/path",
		"https://user:p@w@host/a@b:c":  "https://user:******@host/a@b:c",
		"https://user:p%w@host":        "https://user:******@host",
		"cosn://bucket-125/dir":        "cosn://bucket-125/dir",
		"/underFSStorage":              "/underFSStorage",
		"s3://id:p/w@bucket/a":         "s3://id:******@bucket/a",
		"https://host:80/a@b":          "https://host:80/a@b",
		"https://[::1]/a@b":            "https://[::1]/a@b",
		"file:///a:b@c":                "file:///a:b@c",
	} {
		if got := MaskURI(uri); got != want {
			t.Errorf("%s is %s, want %s", uri, got, want)
		}
	}
}

func openToAll(t *testing.T) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if _, err := f.WriteString("old"); err != nil || f.Chmod(0o666) != nil {
		t.Fatal(err)
	}
	return f
}

func TestProtect(t *testing.T) {
	f := openToAll(t)
	Protect(f)
	if info, _ := f.Stat(); info.Mode() != 0o600 {
		t.Errorf("a file with contents has the mode %v", info.Mode())
	}
	Protect(io.Discard)
}

func TestWriteFile(t *testing.T) {
	f := openToAll(t)
	if err := WriteFile(f.Name(), []byte("key")); err != nil {
		t.Fatal(err)
	}
	if info, _ := os.Stat(f.Name()); info.Mode() != 0o600 {
		t.Errorf("mode %v", info.Mode())
	}
	if seen, _ := io.ReadAll(io.NewSectionReader(f, 0, 9)); string(seen) != "old" {
		t.Errorf("a reader of the old file sees %q", seen)
	}
	dir := filepath.Dir(f.Name())
	if WriteFile(filepath.Join(dir, "absent", "key"), nil) == nil || WriteFile(dir, nil) == nil {
		t.Error("a file was written in a missing folder, or over a folder")
	}
	if left, _ := os.ReadDir(filepath.Dir(dir)); len(left) != 1 {
		t.Errorf("left behind: %v", left)
	}
}
