package roles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"goosefs/internal/client"
	"goosefs/internal/conf"
	"goosefs/internal/host"
	"goosefs/internal/wire"
	"goosefs/roles/mount"
)

// masterGoneAfter is how long a host tries to reach the job's master. No other takes its place, and a launcher may be waiting to restart the job.
const masterGoneAfter = 10 * time.Second

// masterInfo is what the master's host gives the others.
type masterInfo struct {
	Address     string
	Master      mount.Master
	Root, Image string // see sourceMount
}

// journal is what a host has for the role of master.
type journal struct {
	Pending bool      // changes of an earlier run
	Written time.Time // zero: it has none that caches belong to
}

// chooseMaster returns the host whose journal has pending changes, or else the newest one. A worker that joins another journal than its last
// loses its cache.
func chooseMaster(journals []journal) (host int) {
	for i, j := range journals {
		if best := journals[host]; j.Pending && !best.Pending || j.Pending == best.Pending && j.Written.After(best.Written) {
			host = i
		}
	}
	return host
}

func (h *jobHost) takeFolder(ctx context.Context) (err error) {
	if h.succession.resumes() {
		h.folder, err = mount.TakeAgain(ctx, h.succession.Folder, h.Request)
	} else {
		h.folder, err = mount.Take(ctx, h.Request, h.identity, h.say)
	}
	if err != nil {
		return h.explainOccupied(err)
	}
	h.atEnd(h.folder.Close)
	return h.folder.TakeOutput()
}

// openCluster prepares the mount of a source that is a directory of another cluster.
func (h *jobHost) openCluster(ctx context.Context, e Env, cfg *conf.Conf) (err error) {
	if err := h.takeFolder(ctx); err != nil {
		return err
	}
	if h.holder, err = h.planInCluster(ctx, e, cfg); err != nil {
		return err
	}
	o, err := clientConfig(cfg, logger(cfg, os.Stderr))
	if err != nil {
		return err
	}
	if h.masters, err = client.New(o); err == nil {
		h.atEnd(func() { h.masters.Close() })
	}
	return err
}

// startMaster starts the master and this host's worker, and prepares the namespace.
func (h *jobHost) startMaster(ctx context.Context, e Env) (info masterInfo, err error) {
	if info.Address, err = h.startCluster(ctx, e, ""); err != nil {
		return info, err
	}
	if err = awaitWorkers(ctx, h.masters, 1); err == nil && h.request.S3Path != "" {
		err = h.prepareBucket(ctx)
	}
	if err == nil {
		err = h.setAccess(ctx, h.masters)
	}
	if err == nil && h.Frozen() {
		err = h.prepareSnapshot(ctx, h.masters)
	}
	if err != nil {
		return info, err
	}
	cluster, err := h.masters.Cluster(ctx)
	host, _ := os.Hostname()
	info.Master, info.Root, info.Image = mount.Master{Cluster: cluster.ID, Host: host}, h.root, h.image
	return info, err
}

// startWorker starts the worker of a host without the master.
func (h *jobHost) startWorker(ctx context.Context, e Env, info masterInfo) error {
	h.Master, h.root, h.image = info.Master, info.Root, info.Image
	_, err := h.startCluster(ctx, e, info.Address)
	return err
}

// startCluster starts this host's roles. They include the master if masterAddress is empty. It returns the master's address.
func (h *jobHost) startCluster(ctx context.Context, e Env, masterAddress string) (string, error) {
	if err := h.takeFolder(ctx); err != nil {
		return "", err
	}
	network, err := h.networkProperties(masterAddress)
	if err != nil {
		return "", err
	}
	l, holder, err := h.plan(e, network)
	if err != nil {
		return "", err
	}
	if l.noMaster = masterAddress != ""; h.request.S3Path != "" {
		l.mounts = 0
	}
	e.Properties = l.master
	cfg, err := e.load(conf.RoleMaster, io.Discard)
	if err != nil {
		return "", err
	}
	log := logger(cfg, os.Stderr)
	paceGC(ctx, gcPercent)
	trimMemorySoon()
	if h.cluster, err = e.startLocal(ctx, l, cfg, log); err != nil {
		return "", err
	}
	h.atEnd(func() {
		if err := h.cluster.stop(); err != nil {
			log.Error("cannot stop the master cleanly", "err", err)
		}
	})
	h.holder = holder
	h.holder.Properties = append(holder.Properties, fmt.Sprintf("-D%s=%d", memoryProperty, h.cluster.memory.Mount))
	var retryFor time.Duration
	if l.noMaster {
		retryFor = masterGoneAfter
	}
	if h.masters, err = localClientWithin(cfg, retryFor); err != nil {
		return "", err
	}
	h.atEnd(func() { h.masters.Close() })
	return cfg.MasterAddresses()[0], nil
}

// networkProperties reserves this host's ports, and returns the properties by which the roles reach each other and nobody else reaches them.
func (h *jobHost) networkProperties(masterAddress string) ([]string, error) {
	var failed error
	port := func() int {
		port, release, err := host.HoldPort()
		if failed = errors.Join(failed, err); err == nil {
			h.atEnd(release)
		}
		return port
	}
	if h.group.Address == "" {
		return socketProperties(h.folder.Dir), nil
	}
	var properties []string
	secrets, own := filepath.Join(h.folder.Dir, "job"), h.group.Address
	token := filepath.Join(secrets, "token")
	h.atEnd(func() { os.RemoveAll(secrets) })
	// A killed run has left the certificates of its own token.
	if err := errors.Join(os.RemoveAll(secrets), os.Mkdir(secrets, 0o700), os.WriteFile(token, []byte(h.group.Token+"\n"), 0o600)); err != nil {
		return nil, err
	}
	if masterAddress == "" {
		rpc, journal := port(), port()
		masterAddress = wire.HostPort(own, rpc)
		properties = append(properties, masterHostname+"="+own, "goosefs.master.rpc.port="+strconv.Itoa(rpc),
			"goosefs.master.embedded.journal.port="+strconv.Itoa(journal), "goosefs.master.embedded.journal.addresses="+wire.HostPort(own, journal))
	}
	properties = append(properties,
		"goosefs.master.rpc.addresses="+masterAddress,
		"goosefs.worker.hostname="+own, "goosefs.worker.rpc.port="+strconv.Itoa(port()), "goosefs.user.hostname="+own,
		"goosefs.locality.node=job-host-"+strconv.Itoa(h.group.Host), // hosts may be containers of one machine
		tokenFileProperty+"="+token, tlsFolderProperty+"="+filepath.Join(secrets, "tls"),
		"goosefs.security.authentication.kernel.enabled=false", // which would admit the other users of this host
		"goosefs.master.web.port=0", "goosefs.worker.web.port=0",
	)
	return properties, failed
}

// prepareBucket attaches the source where S3 clients look for it.
func (h *jobHost) prepareBucket(ctx context.Context) error {
	mounts, err := h.masters.Mounts(ctx)
	if err == nil && !slices.ContainsFunc(mounts, func(m client.MountPoint) bool { return m.Path == h.attached }) {
		if err = h.masters.Mkdir(ctx, path.Dir(h.attached), client.MkdirOptions{Recursive: true, AllowExists: true}); err == nil {
			err = h.masters.Mount(ctx, h.attached, h.Source, client.MountOptions{ReadOnly: !h.Writable})
		}
	}
	return err
}
