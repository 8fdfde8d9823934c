// Oci writes the container image of goosefs from folders, without a container engine.
//
//	oci archive NAME:TAG FILE FOLDER...   an OCI archive; each folder is named after its architecture and has a folder for each layer
//	oci certificates                      the certificate authorities that Mozilla trusts, for the image
package main

import (
	"archive/tar"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// owner is the user goosefs of packaging/image/etc/passwd. The folders that processes write to belong to it.
const owner = 1000

var owned = []string{"opt/goosefs/conf", "opt/goosefs/logs", "etc/goosefs", "var/lib/goosefs"}

// licences are those of goosefs, and of busybox and bash if the image has them. Each has its text below /usr/share/doc.
func licences(folder string) string {
	if _, err := os.Stat(filepath.Join(folder, "1-system/bin/busybox")); err != nil {
		return "Apache-2.0"
	}
	return "Apache-2.0 AND GPL-2.0-only AND GPL-3.0-or-later"
}

func main() {
	log.SetFlags(0)
	var err error
	switch args := os.Args[1:]; {
	case len(args) == 1 && args[0] == "certificates":
		err = certificates(os.Stdout)
	case len(args) > 3 && args[0] == "archive":
		err = archive(args[1], args[2], args[3:])
	default:
		err = errors.New("usage: oci archive NAME:TAG FILE FOLDER... | oci certificates")
	}
	if err != nil {
		log.Fatal(err)
	}
}

func certificates(w io.Writer) error {
	for root := range bundle.Roots() {
		if root.Constraint != nil { // files of certificates cannot say that an authority is trusted for some only
			continue
		}
		if err := pem.Encode(w, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}); err != nil {
			return err
		}
	}
	return nil
}

// archive writes one image for several architectures. Equal folders make equal archives: all times are SOURCE_DATE_EPOCH.
func archive(name, file string, folders []string) error {
	seconds, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		return fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}
	created := time.Unix(seconds, 0).UTC()
	var index v1.ImageIndex = empty.Index
	for _, folder := range folders {
		arch := filepath.Base(folder)
		image, err := imageOf(folder, arch, created)
		if err != nil {
			return err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add: image, Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: arch}},
		})
	}
	out, err := os.MkdirTemp(filepath.Dir(file), "oci-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(out)
	at, err := layout.Write(out, empty.Index)
	if err != nil {
		return err
	}
	_, tag, _ := strings.Cut(name, ":")
	err = at.AppendIndex(index, layout.WithAnnotations(map[string]string{
		"org.opencontainers.image.ref.name": tag,
		"io.containerd.image.name":          "docker.io/library/" + name,
	}))
	if err != nil {
		return err
	}
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	return errors.Join(pack(f, out, created), f.Close())
}

func imageOf(folder, arch string, created time.Time) (v1.Image, error) {
	layers, err := os.ReadDir(folder)
	if err != nil {
		return nil, err
	}
	image := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	for _, entry := range layers {
		layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
			r, w := io.Pipe()
			go func() { w.CloseWithError(pack(w, filepath.Join(folder, entry.Name()), created)) }()
			return r, nil
		}, tarball.WithMediaType(types.OCILayer), tarball.WithCompressedCaching)
		if err != nil {
			return nil, err
		}
		image, err = mutate.Append(image, mutate.Addendum{Layer: layer, History: v1.History{Created: v1.Time{Time: created}, CreatedBy: "goosefs " + entry.Name()}})
		if err != nil {
			return nil, err
		}
	}
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	config = config.DeepCopy()
	config.Architecture, config.OS, config.Created = arch, "linux", v1.Time{Time: created}
	config.Config = v1.Config{
		User:       fmt.Sprintf("%d:%d", owner, owner),
		Entrypoint: []string{"/entrypoint.sh"},
		Env:        []string{"PATH=/usr/bin:/bin:/opt/goosefs/bin", "GOOSEFS_HOME=/opt/goosefs", "TMPDIR=/tmp"},
		WorkingDir: "/var/lib/goosefs",
		Labels:     map[string]string{"org.opencontainers.image.title": "goosefs", "org.opencontainers.image.licenses": licences(folder)},
	}
	return mutate.ConfigFile(image, config)
}

// pack writes a folder as a tar archive in which nothing tells who made it, and when.
func pack(w io.Writer, folder string, created time.Time) error {
	archive := tar.NewWriter(w)
	err := filepath.WalkDir(folder, func(at string, entry fs.DirEntry, err error) error {
		if err != nil || at == folder {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		target := ""
		if info.Mode()&fs.ModeSymlink != 0 {
			if target, err = os.Readlink(at); err != nil {
				return err
			}
		}
		h, err := tar.FileInfoHeader(info, target)
		if err != nil {
			return err
		}
		name, err := filepath.Rel(folder, at)
		if err != nil {
			return err
		}
		*h = tar.Header{Typeflag: h.Typeflag, Name: filepath.ToSlash(name), Linkname: target, Size: h.Size, Mode: modeOf(name, info), ModTime: created}
		for _, own := range owned {
			if name == own {
				h.Uid, h.Gid = owner, owner
			}
		}
		if info.IsDir() {
			h.Name += "/"
		}
		if err := archive.WriteHeader(h); err != nil || !info.Mode().IsRegular() {
			return err
		}
		f, err := os.Open(at)
		if err != nil {
			return err
		}
		_, err = io.Copy(archive, f)
		return errors.Join(err, f.Close())
	})
	return errors.Join(err, archive.Close())
}

// modeOf does not depend on the umask of who builds.
func modeOf(name string, info fs.FileInfo) int64 {
	switch {
	case path.Clean(name) == "tmp":
		return 0o1777
	case info.IsDir() || info.Mode()&0o111 != 0:
		return 0o755
	}
	return 0o644
}
