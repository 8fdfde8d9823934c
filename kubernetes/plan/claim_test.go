package plan

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestClaims(t *testing.T) {
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{
		Namespace: "lab", Name: "home", UID: "0123456789ab", Annotations: map[string]string{provisionerOf: Provisioner},
	}}
	claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	if !Wants(claim) {
		t.Error("nobody makes a volume")
	}
	for _, c := range []struct {
		name       string
		parameters map[string]string
		block      bool
		path       string // or what is wrong
	}{
		{"below a folder", map[string]string{"dataset": "d", "namespace": "n", "path": "/homes/"}, false, "/homes/lab-home-01234567"},
		{"at the root", map[string]string{"dataset": "d", "namespace": "n"}, false, "/lab-home-01234567"},
		{"outside", map[string]string{"dataset": "d", "namespace": "n", "path": "../../x"}, false, "/x/lab-home-01234567"},
		{"no dataset", map[string]string{"namespace": "n"}, false, "set the parameters dataset and namespace"},
		{"a slip", map[string]string{"dataset": "d", "namespace": "n", "folder": "x"}, false, "no such parameter: folder"},
		{"a device", map[string]string{"dataset": "d", "namespace": "n"}, true, "no block device"},
	} {
		of := claim.DeepCopy()
		if c.block {
			of.Spec.VolumeMode = new(corev1.PersistentVolumeBlock)
		}
		f, volume, err := FolderFor(of, &storagev1.StorageClass{Parameters: c.parameters})
		switch {
		case err != nil && !strings.Contains(err.Error(), c.path), err == nil && (f.Path != c.path || f.Quota != 1<<30):
			t.Errorf("%s: %+v, %v", c.name, f, err)
		case err == nil:
			if _, remove := ToRemove(volume); remove {
				t.Errorf("%s: a volume in use is removed", c.name)
			}
			volume.Status.Phase = corev1.VolumeReleased
			gone, remove := ToRemove(volume)
			if gone.Quota = f.Quota; !remove || gone != f {
				t.Errorf("%s: %t, %+v is removed", c.name, remove, gone)
			}
			copied := volume.DeepCopy()
			copied.Spec.CSI.VolumeAttributes["path"] = "/results"
			if _, remove := ToRemove(copied); remove {
				t.Errorf("%s: a folder of a user is removed", c.name)
			}
			if volume.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain; c.path != "" {
				if _, remove := ToRemove(volume); remove {
					t.Errorf("%s: what is to stay is removed", c.name)
				}
			}
		}
	}
	claim.Spec.VolumeName = "there"
	if Wants(claim) {
		t.Error("a second volume is made")
	}
}
