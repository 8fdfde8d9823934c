package plan

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"goosefs/internal/conf"
	"goosefs/internal/manifest"
	"goosefs/kubernetes/internal/backupfile"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	configFolder = "/etc/goosefs"
	workFolder   = "/var/lib/goosefs"
)

type ports struct{ master, masterWeb, journal, worker, workerWeb, mountWeb, proxy, proxyWeb int }

// ports are those that the runtime names, or else the standard ones.
func (c Cluster) ports() (p ports, err error) {
	r := c.Runtime
	for _, of := range []struct {
		into     *int
		role     manifest.Process
		property string
		standard int
	}{
		{&p.master, r.Master.Process, "goosefs.master.rpc.port", masterPort},
		{&p.masterWeb, r.Master.Process, "goosefs.master.web.port", masterWebPort},
		{&p.journal, r.Master.Process, "goosefs.master.embedded.journal.port", journalPort},
		{&p.worker, r.Worker.Process, "goosefs.worker.rpc.port", workerPort},
		{&p.workerWeb, r.Worker.Process, "goosefs.worker.web.port", workerWebPort},
		{&p.mountWeb, r.Fuse.Process, "goosefs.fuse.web.port", mountWebPort},
		{&p.proxy, r.Proxy.Process, "goosefs.proxy.web.port", proxyPort},
		{&p.proxyWeb, r.Proxy.Process, "goosefs.proxy.metrics.port", proxyWebPort},
	} {
		port, wrong := manifest.PortProperty(r, of.role, of.property, of.standard)
		*of.into, err = port, errors.Join(err, wrong)
	}
	return p, err
}

// site are the properties that all processes share.
func (c Cluster) site(p ports) (map[string]string, error) {
	site := map[string]string{"goosefs.work.dir": workFolder}
	maps.Copy(site, c.copies())
	maps.Copy(site, securityDefaults())
	maps.Copy(site, manifest.ExpectedProperties(c.Dataset.Mounts))
	maps.Copy(site, c.restoreProperties())
	if c.Isolated && !c.Writable() {
		site["goosefs.master.readonly"] = "true"
	}
	maps.Copy(site, c.Runtime.Properties)
	site[tlsProperty] = c.TLSMode()
	if c.NeedsKey() {
		site[keyProperty] = keyFolder + "/" + keyFile
	}
	maps.Copy(site, manifest.TierProperties(c.fittedLevels()))
	if c.Pods.Hadoop != "" {
		site["goosefs.underfs.hdfs.configuration"] = hadoopFolder
	}
	root, _ := RootOf(c.Dataset.Mounts)
	maps.Copy(site, root)
	maps.Copy(site, map[string]string{
		"goosefs.conf.follow":                              "true",
		"goosefs.master.rpc.addresses":                     strings.Join(c.masters(p.master), ","),
		"goosefs.master.embedded.journal.addresses":        strings.Join(c.masters(p.journal), ","),
		"goosefs.master.bind.host":                         "0.0.0.0",
		"goosefs.worker.bind.host":                         "0.0.0.0",
		"goosefs.master.rpc.port":                          strconv.Itoa(p.master),
		"goosefs.master.web.port":                          strconv.Itoa(p.masterWeb),
		"goosefs.master.embedded.journal.port":             strconv.Itoa(p.journal),
		"goosefs.worker.rpc.port":                          strconv.Itoa(p.worker),
		"goosefs.worker.web.port":                          strconv.Itoa(p.workerWeb),
		"goosefs.fuse.web.port":                            strconv.Itoa(p.mountWeb),
		"goosefs.worker.data.server.domain.socket.address": c.nodeFolder() + "/" + socketFolder + "/${goosefs.worker.hostname}",
	})
	var secret []string
	for _, name := range slices.Sorted(maps.Keys(site)) {
		if conf.IsSecret(name) {
			secret = append(secret, name)
		}
	}
	if len(secret) > 0 {
		return nil, fmt.Errorf("%s: everybody who may read ConfigMaps would see this; write it as an encryptOption of the Dataset's mount, which refers to a Secret", strings.Join(secret, ", "))
	}
	return site, nil
}

// configMap holds the properties, in the file that every process and every command in a pod reads.
func (c Cluster) configMap(site map[string]string) *corev1.ConfigMap {
	if c.Uncertified { // a container without a certificate could not restart with it: see [Cluster.ModeVariables]
		site = maps.Clone(site)
		delete(site, tlsProperty)
		if c.Isolated && c.PlainMasters { // the policy admits every pod to their web port
			site["goosefs.web.ui.login.required"] = "true"
		}
	}
	text := conf.FormatProperties(site, "Written by the operator of goosefs: change the GooseFSRuntime instead.")
	return &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: c.meta(c.name()+"-config", ""),
		Data:       map[string]string{conf.SiteFile: string(text)},
	}
}

// earlierSite is what release 0.7 made of the same runtime, if that had certificates: see [rollout.EarlierConfigAnnotation].
func (c Cluster) earlierSite(site map[string]string) map[string]string {
	earlier := merged(map[string]string{networksProperty: "0.0.0.0/0,::/0"}, site)
	earlier[tlsProperty] = cmp.Or(c.Runtime.Properties[tlsProperty], TLSRequired)
	if _, set := c.Runtime.Properties[kernelProperty]; !set {
		delete(earlier, kernelProperty)
	}
	return earlier
}

// sumOf tells one configuration from another. Pods carry it, so that they start anew when a property changes that concerns them: not
// one of the other processes, nor one that they take over while they run. They learn of new masters by themselves, and read a backup only
// when they found a cluster.
func sumOf(site map[string]string, others ...string) string {
	own := maps.Clone(site)
	if strings.HasPrefix(own[restoreProperty], backupfile.MountPath+"/") {
		delete(own, restoreProperty)
	}
	maps.DeleteFunc(own, func(name, _ string) bool {
		return conf.IsLive(name) || name == "goosefs.master.rpc.addresses" || name == "goosefs.master.embedded.journal.addresses"
	})
	for _, prefix := range others {
		maps.DeleteFunc(own, func(name, _ string) bool { return strings.HasPrefix(name, prefix) })
	}
	sum := sha256.Sum256(conf.FormatProperties(own))
	return hex.EncodeToString(sum[:8])
}
