package main

import (
	"archive/tar"
	"bytes"
	"debug/elf"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/validate"
)

var (
	built  = flag.String("image", "", "the archive that make image has written")
	extras = flag.String("extras", "shell jar", "the extras that it has")
)

// An archive has every file, with its owner and mode, and is the same whenever it is made of the same folders.
func TestArchive(t *testing.T) {
	t.Setenv("SOURCE_DATE_EPOCH", "1700000000")
	stage := t.TempDir()
	for name, text := range map[string]string{"1-system/bin/busybox": "tools", "2-goosefs/etc/goosefs/site": "a=b", "2-goosefs/bin/goosefs": "program"} {
		file := filepath.Join(stage, "amd64", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Symlink("busybox", stage+"/amd64/1-system/bin/sh"), os.Chmod(stage+"/amd64/2-goosefs/bin/goosefs", 0o700)); err != nil {
		t.Fatal(err)
	}
	var archives [2][]byte
	for i := range archives {
		file := filepath.Join(t.TempDir(), "image.tar")
		if err := archive("goosefs:1", file, []string{stage + "/amd64"}); err != nil {
			t.Fatal(err)
		}
		archives[i], _ = os.ReadFile(file)
		images := read(t, file)
		if len(images) != 1 || images["amd64"] == nil {
			t.Fatalf("%d images, none for amd64: %v", len(images), images)
		}
		files := contents(t, images["amd64"])
		for name, want := range map[string]entry{
			"bin/busybox":      {mode: 0o644, data: []byte("tools")},
			"bin/sh":           {mode: 0o777, link: "busybox"},
			"bin/goosefs":      {mode: 0o755, data: []byte("program")},
			"etc/goosefs":      {mode: 0o755, owner: owner},
			"etc/goosefs/site": {mode: 0o644, data: []byte("a=b")},
		} {
			if got := files[name]; got.link != want.link || got.owner != want.owner || !bytes.Equal(got.data, want.data) || want.link == "" && got.mode != want.mode {
				t.Errorf("%s: got %+v, want %+v", name, got, want)
			}
		}
	}
	if !bytes.Equal(archives[0], archives[1]) {
		t.Error("equal folders made different archives")
	}
}

// The image that make image has written runs goosefs as a user that is not root, and has its extras.
func TestImage(t *testing.T) {
	if *built == "" {
		t.Skip("make image runs this")
	}
	programs, licensed := []string{"usr/bin/goosefs", "usr/bin/goosefs-operator", "entrypoint.sh", "opt/goosefs/bin/goosefs"}, []string{"goosefs"}
	shell := strings.Contains(*extras, "shell")
	if shell {
		programs, licensed = append(programs, "bin/sh", "bin/bash", "bin/timeout"), append(licensed, "busybox", "bash")
	}
	machines := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}
	for arch, image := range read(t, *built) {
		config, err := image.ConfigFile()
		if err != nil {
			t.Fatal(err)
		}
		if c := config.Config; c.User != "1000:1000" || !slices.Equal(c.Entrypoint, []string{"/entrypoint.sh"}) {
			t.Errorf("%s: user %s, entry point %s", arch, c.User, c.Entrypoint)
		}
		if named := config.Config.Labels["org.opencontainers.image.licenses"]; strings.Contains(named, "GPL") != shell {
			t.Errorf("%s: the licences are %s", arch, named)
		}
		files := contents(t, image)
		for name, f := range files {
			if f.link != "" && resolve(files, name).data == nil {
				t.Errorf("%s: %s leads to %s, which is not there", arch, name, f.link)
			}
		}
		for _, name := range programs {
			program := resolve(files, name)
			parsed, err := elf.NewFile(bytes.NewReader(program.data))
			if err != nil {
				t.Errorf("%s: %s: %v", arch, name, err)
				continue
			}
			libraries, _ := parsed.ImportedLibraries()
			if parsed.Machine != machines[arch] || len(libraries) > 0 || program.mode&0o111 == 0 {
				t.Errorf("%s: %s is for %s, needs %q, and has mode %o", arch, name, parsed.Machine, libraries, program.mode)
			}
		}
		for _, name := range licensed {
			if !bytes.Contains(files["usr/share/doc/"+name+"/copyright"].data, []byte("icense")) {
				t.Errorf("%s: no licence of %s", arch, name)
			}
		}
		if strings.Contains(*extras, "jar") && !bytes.Contains(files["usr/share/java/goosefs-hadoop.jar"].data, []byte("com/qcloud/cos/goosefs/hadoop/FileSystem.class")) {
			t.Errorf("%s: no Hadoop file system", arch)
		}
		if !bytes.Contains(files["etc/ssl/certs/ca-certificates.crt"].data, []byte("BEGIN CERTIFICATE")) {
			t.Errorf("%s: no certificate authorities", arch)
		}
		if arch == runtime.GOARCH {
			program := filepath.Join(t.TempDir(), "goosefs")
			if err := os.WriteFile(program, files["usr/bin/goosefs"].data, 0o700); err != nil {
				t.Fatal(err)
			}
			if out, err := exec.Command(program, "version").CombinedOutput(); err != nil {
				t.Errorf("goosefs version: %v: %s", err, out)
			}
		}
	}
}

// read unpacks an archive, checks all its digests, and returns its images by architecture.
func read(t *testing.T, file string) map[string]v1.Image {
	t.Helper()
	folder := t.TempDir()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for name, e := range unpack(t, f) {
		if e.data == nil {
			continue
		}
		to := filepath.Join(folder, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, e.data, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	outer, err := layout.ImageIndexFromPath(folder)
	if err != nil {
		t.Fatal(err)
	}
	if err := validate.Index(outer); err != nil {
		t.Fatal(err)
	}
	names, err := outer.IndexManifest()
	if err != nil || len(names.Manifests) != 1 {
		t.Fatalf("want one image with a name: %v %v", names, err)
	}
	index, err := outer.ImageIndex(names.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	manifest, err := index.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	images := map[string]v1.Image{}
	for _, m := range manifest.Manifests {
		if images[m.Platform.Architecture], err = index.Image(m.Digest); err != nil {
			t.Fatal(err)
		}
	}
	return images
}

// entry is a file, link or folder of an image; only files have data.
type entry struct {
	mode, owner int64
	link        string
	data        []byte
}

func contents(t *testing.T, image v1.Image) map[string]entry {
	t.Helper()
	r := mutate.Extract(image)
	defer r.Close()
	return unpack(t, r)
}

func unpack(t *testing.T, r io.Reader) map[string]entry {
	t.Helper()
	files := map[string]entry{}
	for archive := tar.NewReader(r); ; {
		h, err := archive.Next()
		if err == io.EOF {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		e := entry{mode: h.Mode, owner: int64(h.Uid), link: h.Linkname}
		if h.Typeflag == tar.TypeReg {
			if e.data, err = io.ReadAll(archive); err != nil {
				t.Fatal(err)
			}
		}
		files[path.Clean(h.Name)] = e
	}
}

// resolve follows links.
func resolve(files map[string]entry, name string) entry {
	e := files[name]
	for range 10 {
		if e.link == "" {
			break
		}
		if name = path.Join(path.Dir(name), e.link); path.IsAbs(e.link) {
			name = strings.TrimPrefix(e.link, "/")
		}
		e = files[name]
	}
	return e
}
