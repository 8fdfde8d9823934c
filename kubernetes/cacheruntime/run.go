package cacheruntime

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/manifest"
	"goosefs/internal/retry"
	"goosefs/internal/wire"
	"goosefs/internal/wire/auth"
	"goosefs/roles/apply"

	"github.com/docker/go-units"
)

// Run does what the words say: start, mount, report or load. env is the pod's.
func Run(ctx context.Context, words []string, env func(string) string, out io.Writer) error {
	c, err := read(env("FLUID_RUNTIME_CONFIG_PATH"))
	if err != nil {
		return err
	}
	what := strings.Join(words, " ")
	if what == "start" {
		return c.start(env)
	}
	network, err := podNetwork(tlsFolder())
	if err != nil {
		return err
	}
	fs, err := client.New(client.Config{Masters: c.masters(masterPort), Network: network, Login: auth.Self()})
	if err != nil {
		return err
	}
	defer fs.Close()
	switch what {
	case "mount":
		return c.mount(ctx, fs, out)
	case "report":
		return c.report(ctx, fs, out)
	case "load":
		return load(ctx, fs, env)
	}
	return fmt.Errorf("%q: write start, mount, report or load", what)
}

// start turns this process into that of the pod.
func (c config) start(env func(string) string) error {
	role := env("FLUID_RUNTIME_COMPONENT_TYPE")
	site, err := c.properties(role, env("POD_NAME"), env("POD_IP"))
	if err != nil {
		return err
	}
	if err := certify(authorityFolder, tlsFolder(), role, env("POD_NAME"), time.Now()); err != nil {
		return err
	}
	folder := filepath.Join(os.TempDir(), "goosefs-conf")
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(folder, conf.SiteFile), conf.FormatProperties(site), 0o600); err != nil { // with secrets
		return err
	}
	words := []string{"goosefs", role}
	if role == "client" {
		words = []string{"goosefs", "fuse", "-o", c.mountOptions(), cmp.Or(env("FLUID_RUNTIME_MOUNT_PATH"), c.TargetPath)}
	}
	return syscall.Exec("/usr/bin/goosefs", words, append(os.Environ(), "GOOSEFS_CONF_DIR="+folder))
}

// mount makes the mount table into what the dataset says, and prints the paths. The cluster has no other mounts.
func (c config) mount(ctx context.Context, fs *client.FS, out io.Writer) error {
	all, err := c.mounts()
	if err != nil {
		return err
	}
	have, err := fs.Mounts(ctx)
	if err != nil {
		return err
	}
	var ours []apply.Record
	for _, m := range have {
		if m.Type != "snapshot" { // which no manifest names
			ours = append(ours, apply.Record{Path: m.Path, UFS: apply.WithoutPassword(m.UFS)})
		}
	}
	_, mounts := manifest.RootProperties(all)
	if err := apply.Perform(ctx, fs, apply.Decide(have, mounts, ours), func(string, ...any) {}); err != nil {
		return err
	}
	paths := []string{}
	for _, m := range all {
		paths = append(paths, m.AlluxioPath())
	}
	return json.NewEncoder(out).Encode(map[string]any{"mounted": paths})
}

// countFor is how long the files of the dataset are added up: Fluid waits for 20 s.
const countFor = 10 * time.Second

func (c config) report(ctx context.Context, fs *client.FS, out io.Writer) error {
	workers, err := fs.Workers(ctx)
	if err != nil {
		return err
	}
	metrics, err := fs.MasterMetrics(ctx)
	if err != nil {
		return err
	}
	total, counted := int64(0), true
	limited, cancel := context.WithTimeout(ctx, countFor)
	defer cancel()
	for _, m := range c.Mounts {
		n, err := size(limited, fs, cmp.Or(m.Path, "/"+m.Name))
		total, counted = total+n, counted && err == nil
	}
	return json.NewEncoder(out).Encode(summary(workers, wire.HitsOfClients(metrics), total, counted))
}

// size adds up the files below a folder.
func size(ctx context.Context, fs *client.FS, folder string) (sum int64, err error) {
	for info, err := range fs.List(ctx, folder, client.StatOptions{}) {
		switch {
		case err != nil:
			return sum, err
		case info.Dir:
			n, err := size(ctx, fs, info.Path)
			if sum += n; err != nil {
				return sum, err
			}
		default:
			sum += info.Length
		}
	}
	return sum, nil
}

// summary are the texts that Fluid shows as they are. traffic is what passed no worker. total counts only if all was counted.
func summary(workers []client.Worker, traffic wire.Hits, total int64, counted bool) map[string]string {
	var capacity, cached int64
	for _, w := range workers {
		if !w.Live {
			continue
		}
		traffic = traffic.Plus(w.Traffic)
		for _, t := range w.Tiers {
			capacity, cached = capacity+t.Quota, cached+t.Used
		}
	}
	share := func(part, whole int64) string { return fmt.Sprintf("%.1f%%", 100*float64(part)/float64(max(1, whole))) }
	says := map[string]string{
		"cached": units.BytesSize(float64(cached)), "cacheCapacity": units.BytesSize(float64(capacity)),
		"cacheHitRatio": share(traffic.Hits(), traffic.Hits()+traffic.Misses), "cachedPercentage": "",
	}
	if counted {
		says["cachedPercentage"] = share(min(cached, total), total)
	}
	return says
}

// loadPause is between two looks at a job.
const loadPause = time.Second

// load caches what a DataLoad says, and returns when it is cached.
func load(ctx context.Context, fs *client.FS, env func(string) string) error {
	copies := strings.Split(env("FLUID_DATALOAD_PATH_REPLICAS"), ":")
	for i, path := range strings.Split(cmp.Or(env("FLUID_DATALOAD_DATA_PATH"), "/"), ":") {
		n := 1
		if i < len(copies) && copies[i] != "" {
			var err error
			if n, err = strconv.Atoi(copies[i]); err != nil || n < 1 {
				return fmt.Errorf("FLUID_DATALOAD_PATH_REPLICAS: %s: write numbers of copies", copies[i])
			}
		}
		job, err := fs.StartLoad(ctx, path, client.LoadOptions{StatOptions: client.StatOptions{Sync: env("FLUID_DATALOAD_METADATA") == "true"}, Replicas: n})
		for err == nil && !job.Ended() {
			if !retry.Sleep(ctx, loadPause) {
				return errors.Join(ctx.Err(), fmt.Errorf("job %d goes on", job.ID))
			}
			job, err = fs.Job(ctx, job.ID)
		}
		if err == nil && job.Status != "COMPLETED" {
			err = fmt.Errorf("job %d: %s: %s", job.ID, job.Status, job.Reason)
		}
		if err != nil {
			return fmt.Errorf("load %s: %w", path, err)
		}
	}
	return nil
}
