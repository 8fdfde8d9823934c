// Package cacheruntime is what a CacheRuntimeClass of Fluid 1.1 or newer calls in its pods: it starts masters, workers and mounts as
// Fluid's configuration says, mounts the dataset, reports, and loads.
package cacheruntime

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"goosefs/internal/conf"
	"goosefs/internal/manifest"
	"goosefs/internal/pki"
	"goosefs/internal/wire"
)

// config is the file that Fluid gives each pod.
type config struct {
	Mounts []struct {
		MountPoint string            `json:"mountPoint"`
		Name       string            `json:"name"`
		Path       string            `json:"path"`
		ReadOnly   bool              `json:"readOnly"`
		Shared     bool              `json:"shared"`
		Options    map[string]string `json:"options"`
		Secrets    map[string]string `json:"encryptOptions"` // files with the values
	} `json:"mounts"`
	AccessModes []string  `json:"accessModes"`
	TargetPath  string    `json:"targetPath"` // of the mount
	Master      component `json:"master"`
	Worker      component `json:"worker"`
	Client      component `json:"client"`
}

type component struct {
	Name     string            `json:"name"`
	Replicas int               `json:"replicas"`
	Options  map[string]string `json:"options"`
	Service  struct {
		Name string `json:"name"`
	} `json:"service"`
	Levels []struct {
		Medium string   `json:"mediumType"`
		Paths  []string `json:"mountPaths"`
		Quotas []string `json:"quotas"`
		High   string   `json:"high"`
		Low    string   `json:"low"`
	} `json:"tieredStoreLevels"`
}

func read(file string) (c config, err error) {
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err == nil && (c.Master.Replicas < 1 || c.Master.Service.Name == "") {
		err = fmt.Errorf("no masters with a headless service in it")
	}
	if err != nil {
		return c, fmt.Errorf("FLUID_RUNTIME_CONFIG_PATH: %s: %w", file, err)
	}
	return c, nil
}

// Ports of the masters.
const (
	masterPort  = "26000"
	journalPort = "26002"
)

func (c config) masters(port string) []string {
	var all []string
	for i := range c.Master.Replicas {
		all = append(all, net.JoinHostPort(fmt.Sprintf("%s-%d.%s", c.Master.Name, i, c.Master.Service.Name), port))
	}
	return all
}

// mounts are those of the dataset, secrets and all.
func (c config) mounts() (all []manifest.Mount, err error) {
	for _, m := range c.Mounts {
		options := maps.Clone(m.Options)
		if options == nil {
			options = map[string]string{}
		}
		for _, name := range slices.Sorted(maps.Keys(m.Secrets)) {
			value, err := os.ReadFile(m.Secrets[name])
			if err != nil {
				return nil, fmt.Errorf("encryptOption %s: %w", name, err)
			}
			options[name] = strings.TrimRight(string(value), "\r\n")
		}
		all = append(all, manifest.Mount{
			MountPoint: m.MountPoint, Name: m.Name, Path: m.Path, ReadOnly: m.ReadOnly, Shared: m.Shared,
			Options: options, Secrets: slices.Sorted(maps.Keys(m.Secrets)),
		})
	}
	return all, nil
}

// properties are those of a process in a pod: a master, a worker or a client.
func (c config) properties(role, pod, address string) (map[string]string, error) {
	site := map[string]string{
		"goosefs.master.rpc.addresses":                   strings.Join(c.masters(masterPort), ","),
		"goosefs.master.embedded.journal.addresses":      strings.Join(c.masters(journalPort), ","),
		"goosefs.master.rpc.port":                        masterPort,
		"goosefs.master.embedded.journal.port":           journalPort,
		"goosefs.master.bind.host":                       "0.0.0.0",
		"goosefs.worker.bind.host":                       "0.0.0.0",
		"goosefs.work.dir":                               "/var/lib/goosefs",
		"goosefs.security.tls.mode":                      "REQUIRED",
		"goosefs.security.tls.folder":                    tlsFolder(),
		"goosefs.security.authentication.kernel.enabled": "false", // it would name the users of all pods that share the node's network
	}
	of := c.Client
	switch role {
	case "master":
		of = c.Master
		site["goosefs.master.hostname"] = pod + "." + c.Master.Service.Name
		mounts, err := c.mounts()
		if err != nil {
			return nil, err
		}
		root, _ := manifest.RootProperties(mounts)
		maps.Copy(site, root)
		maps.Copy(site, manifest.ExpectedProperties(mounts))
	case "worker":
		of = c.Worker
		site["goosefs.worker.hostname"] = address
		levels, err := c.Worker.levels()
		if err != nil {
			return nil, err
		}
		maps.Copy(site, manifest.TierProperties(levels))
	}
	maps.Copy(site, of.Options)
	return site, nil
}

// levels are the tiers of a worker, one for each medium, the fastest first.
func (w component) levels() (levels []manifest.Level, err error) {
	for _, l := range w.Levels {
		i := slices.IndexFunc(levels, func(o manifest.Level) bool { return o.MediumType == l.Medium })
		if i < 0 {
			i = len(levels)
			levels = append(levels, manifest.Level{MediumType: l.Medium})
			for _, ratio := range []struct {
				text string
				into *float64
			}{{l.High, &levels[i].High}, {l.Low, &levels[i].Low}} {
				if ratio.text == "" {
					continue
				}
				if *ratio.into, err = conf.ParseRatio(ratio.text); err != nil {
					return nil, err
				}
			}
		}
		if len(l.Quotas) != len(l.Paths) {
			return nil, fmt.Errorf("%d quotas for %d folders of a tier", len(l.Quotas), len(l.Paths))
		}
		for n, text := range l.Quotas {
			quota, err := conf.ParseSize(text)
			if err != nil {
				return nil, err
			}
			levels[i].Paths, levels[i].Quotas = append(levels[i].Paths, l.Paths[n]), append(levels[i].Quotas, quota)
		}
	}
	if len(levels) == 0 {
		return nil, fmt.Errorf("no tiers: set spec.worker.tieredStore.levels of the CacheRuntime")
	}
	rank := []string{"MEM", "SSD", "HDD"}
	slices.SortStableFunc(levels, func(a, b manifest.Level) int {
		return slices.Index(rank, a.MediumType) - slices.Index(rank, b.MediumType)
	})
	return levels, nil
}

// mountOptions are those of the mount.
func (c config) mountOptions() string {
	if slices.Contains(c.AccessModes, "ReadOnlyMany") {
		return "ro,allow_other"
	}
	return "rw,allow_other"
}

const authorityFolder = "/etc/goosefs-authority"

// tlsFolder has the certificate of the container, which its process renews there.
func tlsFolder() string { return filepath.Join(os.TempDir(), "goosefs-tls") }

// certify writes the certificate of a pod with Fluid's role master, worker or client.
func certify(authority, folder, role, pod string, now time.Time) error {
	files, err := pki.Read(authority)
	var has *pki.Credentials
	if err == nil {
		has, err = pki.Files{pki.AuthorityFile: files[pki.AuthorityFile], pki.AuthorityKeyFile: files[pki.AuthorityKeyFile]}.Parse()
	}
	name := pki.Name{Role: pki.Role(role), User: pod}
	if name.Role == pki.Client {
		name.Role = pki.Mount
	}
	if err == nil {
		files, err = has.NewFiles(name, now, pki.Life)
	}
	if err != nil {
		return fmt.Errorf("the Secret goosefs-authority at %s needs %s and %s of goosefs tls init: %w", authority, pki.AuthorityFile, pki.AuthorityKeyFile, err)
	}
	return files.Write(folder)
}

// podNetwork shows the certificate in a folder. The pod of a DataLoad has none, because Fluid gives it no Secret.
func podNetwork(folder string) (wire.Network, error) {
	if _, err := os.Stat(folder); errors.Is(err, fs.ErrNotExist) {
		return wire.TCP{}, nil
	}
	own, err := pki.Open(folder, nil)
	if err != nil {
		return nil, err
	}
	return wire.NewTLS(wire.TCP{}, own, wire.Required, nil), nil
}
