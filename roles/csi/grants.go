package csi

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"goosefs/internal/manifest"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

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
		select {
		case <-ctx.Done():
			return "", status.Errorf(codes.Unavailable, "the operator has not accepted the volume %s for this pod yet: if it runs, the events of the pod and its claim say why", volume)
		case <-time.After(grantEvery):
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
