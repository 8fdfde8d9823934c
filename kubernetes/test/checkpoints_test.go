package test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A pod writes synced checkpoints while each node is drained, the image is upgraded and two masters are deleted. Then the runtime is
// deleted. Every acknowledged file is in the bucket. Uploads are slow, so each step meets files that are only in the cache.
func TestCheckpoints(t *testing.T) {
	n := installed(t).in("train")
	w := checkpoints{n, filepath.Join(n.folder, "shared/train")}
	n.serveBucket("train", "out", 9000)
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: Dataset, metadata: {name: d}, spec: {accessModes: [ReadWriteMany],
  mounts: [{name: out, mountPoint: "s3://out/", options: {aws.accessKeyId: id, aws.secretKey: made-up, fs.s3a.endpoint: "http://10.0.0.11:9000",
    goosefs.underfs.bandwidth.max: 256KB}}]}}`)
	n.apply(`{apiVersion: data.fluid.io/v1alpha1, kind: GooseFSRuntime, metadata: {name: d, annotations: {goosefs.io/upgrade: now}}, spec: {replicas: 2, master: {replicas: 3},
  tieredstore: {levels: [{mediumtype: HDD, path: /mnt/disk1, quota: 1G}]}}}`)
	w.awaitCluster()
	if on := n.kubectl("get", "pods", "-l", "role=goosefs-worker", "-o", "jsonpath={.items[*].spec.nodeName}"); on != "n1 n2" && on != "n2 n1" {
		t.Fatalf("the workers are on %s", on)
	}
	w.startWriter()
	defer n.says("uncordon", "n1", "n2") // for the next test, if a drain fails

	step := func(what string, do func()) {
		t.Helper()
		waiting, began := w.awaitProgress(), time.Now()
		do()
		t.Logf("%s, with %d files not in the bucket: %s", what, waiting, time.Since(began).Round(time.Second))
	}
	for _, name := range []string{"n1", "n2"} {
		step("drain "+name, func() {
			n.kubectl("drain", name, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=300s")
			n.kubectl("uncordon", name)
			w.awaitCluster()
		})
	}
	step("upgrade", func() {
		n.install("second")
		n.await(5*time.Minute, "masters and workers have the new image", func() (string, bool) {
			said := n.says("get", "pods", "-l", "role in (goosefs-master,goosefs-worker)", "-o", "jsonpath={.items[*].spec.containers[0].image}")
			return said, strings.Count(said, ":second") == 5
		})
		n.awaitSaid("1 1", "get", "pods", "-l", "role=goosefs-worker", "-o", "jsonpath={.items[*].status.containerStatuses[0].restartCount}")
		n.kubectl("delete", "pod", "-l", "role=goosefs-fuse", "--timeout=180s")
		w.awaitCluster()
	})
	step("delete two masters", func() {
		n.deletePods("d-master-0", "d-master-2")
		w.awaitCluster()
	})
	step("delete the runtime", func() {
		n.kubectl("delete", "goosefsruntime/d", "dataset/d", "deployment/writer", "--timeout=300s")
	})

	acknowledged := w.acknowledged()
	for name, sum := range acknowledged {
		if data, err := os.ReadFile(w.stored(name)); err != nil || fmt.Sprintf("%x", sha256.Sum256(data)) != sum {
			t.Errorf("%s was acknowledged, and the bucket has %d other bytes: %v", name, len(data), err)
		}
	}
	failures, _ := os.ReadFile(filepath.Join(w.shared, "failures"))
	t.Logf("%d files were acknowledged. Writes that failed:\n%s", len(acknowledged), failures)
}

// checkpoints is a writer and its bucket. Both keep their files in a folder that is /mnt/shared/train on the nodes.
type checkpoints struct {
	node
	shared string
}

func (w checkpoints) stored(name string) string { return filepath.Join(w.shared, "buckets/out", name) }

// startWriter starts a pod that notes each file after fsync and close have succeeded. It stays up to 12 files ahead of the bucket.
func (w checkpoints) startWriter() {
	w.t.Helper()
	w.apply(`apiVersion: apps/v1
kind: Deployment
metadata: {name: writer}
spec:
  selector: {matchLabels: {app: writer}}
  template:
    metadata: {labels: {app: writer}}
    spec:
      terminationGracePeriodSeconds: 1
      volumes: [{name: data, persistentVolumeClaim: {claimName: d}}, {name: shared, hostPath: {path: /mnt/shared/train}}]
      containers:
        - name: writer
          image: localhost/busybox:1
          volumeMounts: [{name: data, mountPath: /data}, {name: shared, mountPath: /shared}]
          command:
            - sh
            - -c
            - |
              cd /shared; touch acknowledged; i=0
              while sleep 0.3; do
                [ $(wc -l <acknowledged) -lt $(expr $(ls buckets/out | wc -l) + 12) ] || continue
                i=$(expr $i + 1); name=$HOSTNAME-$i
                head -c 262144 /dev/urandom >/tmp/next
                sum=$(sha256sum </tmp/next | cut -c-64)
                said=$(dd if=/tmp/next of=/data/out/$name bs=64k conv=fsync 2>&1) && echo $name $sum >>acknowledged || echo $(date +%T) $said >>failures
              done`)
}

// acknowledged returns the SHA-256 of each file that the writer has noted.
func (w checkpoints) acknowledged() map[string]string {
	text, _ := os.ReadFile(filepath.Join(w.shared, "acknowledged"))
	sums := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if name, sum, _ := strings.Cut(line, " "); strings.HasSuffix(sum, "\n") {
			sums[name] = strings.TrimSpace(sum)
		}
	}
	return sums
}

// awaitProgress waits until the writer has written more, and some files are not in the bucket. It returns their number.
func (w checkpoints) awaitProgress() (waiting int) {
	w.t.Helper()
	before := len(w.acknowledged())
	w.await(3*time.Minute, "the writer goes on", func() (string, bool) {
		all := w.acknowledged()
		var missing []string
		for name := range all {
			if _, err := os.Stat(w.stored(name)); err != nil {
				missing = append(missing, name)
			}
		}
		waiting = len(missing)
		failures, _ := os.ReadFile(filepath.Join(w.shared, "failures"))
		return fmt.Sprintf("%d new files; not in the bucket: %v\n%s", len(all)-before, missing, failures), len(all) >= before+3 && waiting >= 3
	})
	return waiting
}

// awaitCluster waits until three masters, two workers and two mounts are ready.
func (w checkpoints) awaitCluster() {
	w.t.Helper()
	w.await(5*time.Minute, "the cluster is complete", func() (string, bool) {
		said := w.says("get", "pods", "-l", "role in (goosefs-master,goosefs-worker,goosefs-fuse)", "--no-headers") + w.says("get", "dataset", "d", "--no-headers")
		return said, strings.Count(said, " 1/1 ") == 7 && strings.Count(said, " Running ") == 7 && strings.Contains(said, " Bound ")
	})
}
