package shell

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"strings"
	"testing"
)

func tarOf(t *testing.T, names ...string) []byte {
	t.Helper()
	var b bytes.Buffer
	packed := gzip.NewWriter(&b)
	w := tar.NewWriter(packed)
	for _, name := range names {
		h := &tar.Header{Name: name, Mode: 0o644, Size: int64(len(name)), Typeflag: tar.TypeReg}
		if strings.HasSuffix(name, "/") {
			h.Typeflag, h.Size = tar.TypeDir, 0
		}
		if err := w.WriteHeader(h); err != nil {
			t.Fatal(err)
		}
		if h.Size > 0 {
			w.Write([]byte(name))
		}
	}
	w.Close()
	packed.Close()
	return b.Bytes()
}

func TestDecompress(t *testing.T) {
	s := newStage()
	var zipped bytes.Buffer
	z := zip.NewWriter(&zipped)
	for _, name := range []string{"z/", "z/inner"} {
		w, err := z.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		w.Write([]byte(strings.Trim(name, "/")[:1]))
	}
	z.Close()
	var single bytes.Buffer
	g := gzip.NewWriter(&single)
	g.Write([]byte("alone"))
	g.Close()
	s.cluster.write("/d/a.tar.gz", string(tarOf(t, "x/", "x/y", "top")), 0)
	s.cluster.write("/d/b.zip", zipped.String(), 0)
	s.cluster.write("/d/c.txt.gz", single.String(), 0)
	s.cluster.write("/d/plain.txt", "text", 0)
	s.cluster.write("/bad/out.tgz", string(tarOf(t, "../../etc/passwd")), 0)
	s.cluster.write("/bad/torn.tgz", string(tarOf(t, "a")[:30]), 0)
	s.cluster.write("/bad/wrong.gz", "not packed", 0)
	for _, c := range []struct{ line, says string }{
		{"fs decompress -a /d", ""},
		{"fs decompress /d/a.tar.gz -C /into", ""},
		{"fs decompress /d/a.tar.gz", "already exists"},
		{"fs decompress /d/plain.txt", "is not an archive"},
		{"fs decompress /bad/out.tgz", "leads out of /bad"},
		{"fs decompress /bad/torn.tgz", "unexpected EOF"},
		{"fs decompress /bad/wrong.gz", "is not what its name says"},
		{"fs decompress /missing.gz", "does not exist"},
		{"fs decompress /d/b.zip -C into", "must start with /"},
	} {
		_, stderr, code := s.run(strings.Fields(c.line)...)
		if (code == 0) != (c.says == "") || !strings.Contains(stderr, c.says) {
			t.Errorf("%s: exit %d, %q", c.line, code, stderr)
		}
	}
	for p, want := range map[string]string{"/d/x/y": "x/y", "/d/top": "top", "/into/x/y": "x/y", "/d/z/inner": "z", "/d/c.txt": "alone"} {
		if got := string(s.cluster.mu.data[p]); got != want {
			t.Errorf("%s holds %q, want %q", p, got, want)
		}
	}
	if s.cluster.mu.nodes["/etc"] != nil {
		t.Error("something was written outside of the directory")
	}
}
