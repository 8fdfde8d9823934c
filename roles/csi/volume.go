package csi

import (
	"path"
	"slices"
	"strconv"

	"goosefs/internal/manifest"
	"goosefs/ufs/frozen"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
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
