package csi

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"goosefs/internal/host"
	"goosefs/internal/manifest"
	"goosefs/internal/retry"
	"goosefs/ufs/frozen"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// A volume is what a pod gets to see.
type volume struct {
	mount    string // NAMESPACE/NAME
	path     string // in the mount
	snapshot string // the name of the one that is shown, if all of it is: it may have an image
	readOnly bool
	group    string // the pod's fsGroup, if it has one and may write
	// needsReadOnlyMount is set for a volume that must never be written, of a pod that has not asked for it read-only. The kubelet and the
	// container runtime mount such a volume once more, and may drop the flag ro. Only a file system that is read-only itself is safe then.
	needsReadOnlyMount bool
}

// Attributes of a volume.
const (
	ofDataset   = "dataset"
	ofNamespace = "namespace" // of the dataset; pods that describe a volume themselves get only what their own namespace has
	ofPath      = "path"      // the folder or file that is shown; all of the dataset by default
	ofSnapshot  = "snapshot"  // is shown instead of the dataset; path is then one in the snapshot
	ofReference = "reference" // the Dataset of another namespace for which the volume was made; it may only read
)

// volumeOf understands a request. The datasets of buckets are in the operator's namespace.
func volumeOf(r *spec.NodePublishVolumeRequest, operator string) (v volume, err error) {
	refuse := func(what string) (volume, error) { return volume{}, status.Error(codes.InvalidArgument, what) }
	switch {
	case r.VolumeId == "":
		return refuse("the volume has no id")
	case r.TargetPath == "":
		return refuse("no target path is given")
	case r.VolumeCapability == nil:
		return refuse("no capability is given")
	case r.VolumeCapability.GetBlock() != nil:
		return refuse("a dataset is no block device: take volumeMode: Filesystem")
	}
	about, flags := r.VolumeContext, r.VolumeCapability.GetMount().GetMountFlags()
	namespace, dataset := about[ofNamespace], about[ofDataset]
	switch inline, bucket := about["csi.storage.k8s.io/ephemeral"] == "true", manifest.VolumeBucket(about) != ""; {
	case inline && bucket:
		return refuse("a pod cannot name a bucket itself: write a PersistentVolume for it")
	case inline:
		namespace = about["csi.storage.k8s.io/pod.namespace"]
	case bucket:
		b, err := manifest.ParseBucketVolume(r.VolumeId, about, flags)
		if err != nil {
			return refuse(err.Error())
		}
		namespace, dataset, v.readOnly = operator, b.Dataset, b.ReadOnly
	}
	if dataset == "" || namespace == "" {
		return refuse("the volume names no dataset: set volumeAttributes." + ofDataset + ", and in a PersistentVolume volumeAttributes." + ofNamespace +
			"; or name a bucket in volumeAttributes.bucketName")
	}
	v.mount, v.path = namespace+"/"+dataset, path.Clean("/"+about[ofPath])
	if !mountName.MatchString(v.mount) {
		return refuse("there can be no dataset " + v.mount)
	}
	if name, named := about[ofSnapshot]; named {
		at, err := frozen.SnapshotPath(name)
		if err != nil {
			return refuse(err.Error())
		}
		if v.path == "/" {
			v.snapshot = name
		}
		v.path, v.readOnly = path.Join(at, v.path), true
	}
	v.needsReadOnlyMount = about[ofReference] != "" && !r.Readonly
	v.readOnly = v.readOnly || r.Readonly || about[ofReference] != "" || slices.Contains(flags, "ro")
	if group := r.VolumeCapability.GetMount().GetVolumeMountGroup(); group != "" && !v.readOnly {
		if _, err := strconv.ParseUint(group, 10, 32); err != nil {
			return refuse("the group " + group + " is not a number")
		}
		v.group = group
	}
	return v, nil
}

// grantEvery is how often a request that waits for its grant reads the file.
const grantEvery = 100 * time.Millisecond

// awaitGrant returns the mount that the operator has accepted for the pod and the volume of a request. See [manifest.VolumeGrant].
func (d *Driver) awaitGrant(ctx context.Context, r *spec.NodePublishVolumeRequest) (mount string, err error) {
	volume := filepath.Base(filepath.Dir(r.TargetPath)) // the kubelet's targets end in NAME/mount
	for {
		text, err := os.ReadFile(d.Grants)
		if err != nil {
			return "", status.Error(codes.Internal, err.Error())
		}
		if dataset := manifest.VolumeGranted(string(text), volume, r.VolumeContext["csi.storage.k8s.io/pod.uid"]); dataset != "" {
			return d.Namespace + "/" + dataset, nil
		}
		if !retry.Sleep(ctx, grantEvery) {
			return "", status.Errorf(codes.Unavailable, "the operator has not accepted the volume %s for this pod yet: if it runs, the events of the pod and its claim say why", volume)
		}
	}
}

// withoutSourceOptions drops the mount options of a request. The operator judges them, and a granted mount has them, also ro. The kubelet would go
// on sending a mistyped one long after it is corrected.
func withoutSourceOptions(r *spec.NodePublishVolumeRequest) *spec.NodePublishVolumeRequest {
	r = proto.CloneOf(r)
	delete(r.VolumeContext, "mountOptions")
	if mount := r.GetVolumeCapability().GetMount(); mount != nil {
		mount.MountFlags = nil
	}
	return r
}

// isShown reports whether a target has a mount that is served. The kubelet asks again after its restart, and a pod keeps what it has.
func (d *Driver) isShown(target string) bool {
	at, there, err := volumeAt(target)
	return err == nil && there && d.mounts.servesDevice(at.Dev)
}

// groupFolder lies beside a mount point. It has an empty file GROUP.TARGET for each volume, with a hash for the target path.
const groupFolder = "groups"

func noteSuffix(target string) string { return fmt.Sprintf(".%x", sha256.Sum256([]byte(target))) }

func noteGroup(point, target, group string) error {
	folder := filepath.Join(filepath.Dir(point), groupFolder)
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(folder, group+noteSuffix(target)), nil, 0o644)
}

func forgetGroup(mounts, target string) error {
	notes, err := host.FindIn(mounts, "*/*/"+groupFolder+"/*"+noteSuffix(target))
	for _, note := range notes {
		err = errors.Join(err, os.Remove(note))
	}
	return err
}

// WriterGroups are the fsGroups of the pods that may write to the mount at a point, each once.
func WriterGroups(point string) (groups []uint32) {
	notes, _ := os.ReadDir(filepath.Join(filepath.Dir(point), groupFolder)) // it is made for the first one
	for _, note := range notes {
		text, _, _ := strings.Cut(note.Name(), ".")
		if group, err := strconv.ParseUint(text, 10, 32); err == nil && !slices.Contains(groups, uint32(group)) {
			groups = append(groups, uint32(group))
		}
	}
	return groups
}
