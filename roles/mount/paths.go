package mount

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strings"

	"goosefs/fuse"
	"goosefs/internal/host"
	"goosefs/internal/proc"

	"golang.org/x/sys/unix"
)

// Absolute is the request with paths that mean the same in any working directory. It also makes those of the environment absolute that
// name files with credentials, and sets HOME, which systemd does not.
func (r Request) Absolute() (Request, error) {
	if me, err := user.Current(); err == nil && os.Getenv("HOME") == "" {
		os.Setenv("HOME", me.HomeDir)
	}
	var failed error
	abs := func(path string) string {
		full, err := expandHome(path)
		if err == nil {
			full, err = filepath.Abs(full)
		}
		if err != nil {
			failed = fmt.Errorf("%s: %w", path, err)
		}
		return full
	}
	if r.Cache == "" {
		if r.Cache, failed = defaultCache(); failed != nil {
			return r, failed
		}
		r.Temporary = isTemporary(r.Cache)
	}
	r.Cache = abs(r.Cache)
	point, err := ResolvePoint(abs(r.Point))
	if err != nil {
		return r, err
	}
	r.Point = point
	if !strings.Contains(r.Source, "://") {
		folder := abs(r.Source)
		_, err := os.Stat(folder)
		switch {
		case err != nil && strings.Contains(r.Source, ":"):
			return r, fmt.Errorf("%s is neither a folder nor a URI, such as s3://bucket/prefix or http://host/path", r.Shown())
		case os.IsNotExist(err) && !strings.ContainsAny(r.Source[:1], "/.~"):
			return r, &NoFolderError{Name: r.Source}
		}
		r.Source = folder
	}
	for name, value := range r.Options {
		if strings.HasSuffix(name, ".file") && value != "" {
			r.Options[name] = abs(value)
		}
	}
	for _, name := range []string{"AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
		"AWS_CA_BUNDLE", "SSL_CERT_FILE", "GOOGLE_APPLICATION_CREDENTIALS", "TKE_WEB_IDENTITY_TOKEN_FILE",
		"AZURE_FEDERATED_TOKEN_FILE", "AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_CONFIG_DIR",
		"HF_HOME", "HF_TOKEN_PATH", "HADOOP_CONF_DIR", "GOOSEFS_CONF_DIR", "GOOSEFS_CONFIG_FILE", "GOOSEFS_HOME"} {
		if value := os.Getenv(name); value != "" {
			os.Setenv(name, abs(value))
		}
	}
	return r, failed
}

// ResolvePoint returns a mount point as the table of mounts has it. A descriptor stays as it is, and is checked.
func ResolvePoint(point string) (string, error) {
	if fd, handed := fuse.Descriptor(point); handed {
		return point, fuse.CheckDescriptor(fd)
	}
	point, err := filepath.Abs(point)
	return proc.ResolvePoint(point), err
}

// NoFolderError is about a source without a scheme that is no folder. Other programs take such a name for a bucket.
type NoFolderError struct{ Name string }

func (e *NoFolderError) Error() string {
	return fmt.Sprintf("cannot mount %s: no such file or directory; for a bucket, write s3://%[1]s or cosn://%[1]s", e.Name)
}

// expandHome replaces a leading ~ or ~user. Shells leave it as it is in --cache=~/dir, in -o and in /etc/fstab.
func expandHome(path string) (string, error) {
	first, rest, _ := strings.Cut(path, "/")
	name, ok := strings.CutPrefix(first, "~")
	if !ok {
		return path, nil
	}
	if name == "" {
		home, err := os.UserHomeDir()
		return filepath.Join(home, rest), err
	}
	owner, err := user.Lookup(name)
	if err != nil {
		return "", fmt.Errorf("%w; for a folder of that name, write ./%s", err, path)
	}
	return filepath.Join(owner.HomeDir, rest), nil
}

// defaultCache is the same for root at a terminal and at boot.
func defaultCache() (string, error) {
	if os.Geteuid() == 0 {
		return "/var/cache/goosefs", nil
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("%w; name a folder by --cache", err)
	}
	return filepath.Join(dir, "goosefs"), nil
}

// isTemporary reports whether a folder, which need not exist, is among the temporary files, in memory, or in the top layer of a container.
func isTemporary(dir string) bool {
	dir = proc.ResolvePoint(dir)
	for _, temporary := range []string{"/tmp", os.TempDir(), os.Getenv("SLURM_TMPDIR")} {
		if temporary != "" && strings.HasPrefix(dir, proc.ResolvePoint(temporary)+"/") {
			return true
		}
	}
	var s unix.Statfs_t
	for unix.Statfs(dir, &s) != nil && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
	}
	return s.Type == unix.OVERLAYFS_SUPER_MAGIC || host.InMemory(dir)
}
