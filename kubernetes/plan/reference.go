package plan

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"goosefs/internal/manifest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
)

const (
	// SharedWith is the annotation of a Dataset that lists the namespaces which may refer to it, with commas; * stands for all.
	SharedWith = "goosefs.io/shared-with"

	referenceScheme    = "dataset://"
	referenceAttribute = "reference" // of the volume, for the driver: NAMESPACE/NAME of the Dataset that refers
)

// A Reference is a Dataset that mounts dataset://NAMESPACE/NAME[/FOLDER], as in Fluid. It has no runtime. Its claim is bound to a read-only
// volume that shows the owner's mount of each node, so both share one cache. The volume exists only while the owner allows it.
type Reference struct {
	Dataset types.NamespacedName
	Owner   types.NamespacedName
	Path    string // in the owner's dataset
}

func (r Reference) String() string {
	return referenceScheme + r.Owner.String() + strings.TrimSuffix(r.Path, "/")
}

// ReferenceURI returns the first dataset:// mount point in the spec of a Dataset, or "" if there is none.
func ReferenceURI(dataset *unstructured.Unstructured) string {
	field, _, _ := unstructured.NestedFieldNoCopy(dataset.Object, "spec", "mounts")
	mounts, _ := field.([]any)
	for _, m := range mounts {
		m, _ := m.(map[string]any)
		if uri, _ := m["mountPoint"].(string); strings.HasPrefix(uri, referenceScheme) {
			return uri
		}
	}
	return ""
}

// ParseReference splits a dataset:// URI.
func ParseReference(uri string) (owner types.NamespacedName, folder string, err error) {
	namespace, rest, _ := strings.Cut(strings.TrimPrefix(uri, referenceScheme), "/")
	name, folder, _ := strings.Cut(rest, "/")
	if len(validation.IsDNS1123Label(namespace)) > 0 || len(validation.IsDNS1123Subdomain(name)) > 0 {
		return owner, "", fmt.Errorf("%s names no Dataset: write dataset://NAMESPACE/NAME, or dataset://NAMESPACE/NAME/FOLDER", uri)
	}
	return types.NamespacedName{Namespace: namespace, Name: name}, path.Clean("/" + folder), nil
}

// ReferenceOf reads a Dataset that has a dataset:// mount.
func ReferenceOf(d manifest.Dataset) (r Reference, err error) {
	switch {
	case len(d.Mounts) != 1:
		return r, errors.New("a dataset:// mount must be the only one of its Dataset: move the other mounts to another Dataset")
	case slices.ContainsFunc(d.AccessModes, func(mode string) bool { return mode != string(corev1.ReadOnlyMany) }):
		return r, fmt.Errorf("%s can only be read: remove spec.accessModes, or write [ReadOnlyMany]", d.Mounts[0].MountPoint)
	}
	r.Dataset = types.NamespacedName{Namespace: d.Namespace, Name: d.Name}
	r.Owner, r.Path, err = ParseReference(d.Mounts[0].MountPoint)
	return r, err
}

// A Denial says why a reference is not served.
type Denial struct{ Reason, Message string }

func (d Denial) Error() string { return d.Message }

// Check returns a [Denial] unless the owner's Dataset serves the reference. owner and runtime are nil if they do not exist.
func (r Reference) Check(owner, runtime *unstructured.Unstructured) error {
	deny := func(reason, format string, args ...any) error {
		return Denial{reason, r.String() + ": " + fmt.Sprintf(format, args...)}
	}
	switch {
	case owner == nil || owner.GetDeletionTimestamp() != nil:
		return deny("NoOwner", "there is no Dataset %s in namespace %s", r.Owner.Name, r.Owner.Namespace)
	case !r.allowedBy(owner):
		return deny("NotShared", "that Dataset is not shared with this namespace: its owner can add %s to its annotation %s, a list of namespaces with commas", r.Dataset.Namespace, SharedWith)
	case ReferenceURI(owner) != "":
		return deny("Refused", "that Dataset is a reference itself: name the Dataset that has the GooseFSRuntime")
	case runtime == nil || runtime.GetDeletionTimestamp() != nil:
		return deny("NoOwner", "that Dataset has no GooseFSRuntime")
	}
	return nil
}

func (r Reference) allowedBy(owner metav1.Object) bool {
	for namespace := range strings.SplitSeq(owner.GetAnnotations()[SharedWith], ",") {
		if namespace = strings.TrimSpace(namespace); namespace == "*" || namespace == r.Dataset.Namespace {
			return true
		}
	}
	return r.Dataset.Namespace == r.Owner.Namespace
}

// ReferenceVolumeName is the name of the volume of a reference. The volume of a runtime has only one dot.
func ReferenceVolumeName(dataset types.NamespacedName) string {
	return UniqueVolumeName(dataset.Namespace, dataset.Name) + ".reference"
}

// Volume returns the volume of the reference, and the claim that pods name. uid is that of its Dataset.
func (r Reference) Volume(uid types.UID) (*corev1.PersistentVolume, *corev1.PersistentVolumeClaim) {
	volume, claim := boundPair(ReferenceVolumeName(r.Dataset), r.Dataset, []corev1.PersistentVolumeAccessMode{corev1.ReadOnlyMany}, map[string]string{
		"namespace": r.Owner.Namespace, "dataset": r.Owner.Name, "path": r.Path, referenceAttribute: r.Dataset.String(),
	})
	volume.Spec.CSI.ReadOnly, volume.Spec.MountOptions = true, []string{"ro"}
	volume.Labels, claim.Labels = map[string]string{ManagedBy: operatorName}, map[string]string{ManagedBy: operatorName}
	claim.OwnerReferences = []metav1.OwnerReference{{APIVersion: manifest.APIVersion, Kind: "Dataset", Name: r.Dataset.Name, UID: uid, Controller: new(true)}}
	return volume, claim
}

// ReferrerOf returns the Dataset for whose reference the operator has made a volume.
func ReferrerOf(volume *corev1.PersistentVolume) (dataset types.NamespacedName, ok bool) {
	source := volume.Spec.CSI
	if source == nil || source.Driver != driverName {
		return dataset, false
	}
	dataset.Namespace, dataset.Name, ok = strings.Cut(source.VolumeAttributes[referenceAttribute], "/")
	return dataset, ok && volume.Name == ReferenceVolumeName(dataset) && volume.Labels[ManagedBy] == operatorName
}

// Status is the status of the Dataset of a reference that is served. It follows that of the owner.
func (r Reference) Status(before, owner map[string]any, now time.Time) map[string]any {
	ready := condition{"Ready", "False", "OwnerNotReady", r.String() + " is not ready: see the conditions of that Dataset"}
	if isTrue(owner, "Ready") {
		ready = condition{"Ready", "True", "Serving", "programs can read " + r.String()}
	}
	status := map[string]any{"phase": "NotBound", "runtimes": nil, "conditions": stamp(before, now, ready)}
	for _, field := range []string{"phase", "ufsTotal", "fileNum", "cacheStates"} {
		if value, known := owner[field]; known {
			status[field] = value
		}
	}
	return status
}

// Status is the status of the Dataset of a reference that is not served.
func (d Denial) Status(before map[string]any, now time.Time) map[string]any {
	return map[string]any{
		"phase": "NotBound", "runtimes": nil, "ufsTotal": nil, "fileNum": nil, "cacheStates": nil,
		"conditions": stamp(before, now, condition{"Ready", "False", d.Reason, d.Message}),
	}
}

// isTrue reports whether a condition in the status of an object is True.
func isTrue(status map[string]any, kind string) bool {
	conditions, _ := status["conditions"].([]any)
	return slices.ContainsFunc(conditions, func(c any) bool {
		fields, _ := c.(map[string]any)
		return fields["type"] == kind && fields["status"] == "True"
	})
}
