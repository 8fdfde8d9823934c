package plan

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ParseHostPaths reads the folders that an installation allows: absolute paths with commas between them.
func ParseHostPaths(list string) ([]string, error) {
	folders := []string{}
	for folder := range strings.SplitSeq(list, ",") {
		if folder = strings.TrimSpace(folder); folder == "" {
			continue
		}
		if !path.IsAbs(folder) {
			return nil, fmt.Errorf("%s is not an absolute path: write e.g. /mnt,/dev/shm", folder)
		}
		folders = append(folders, path.Clean(folder))
	}
	return folders, nil
}

// hostPaths are the folders of nodes that the runtime and the dataset choose. Those that the operator chooses are not among them.
func (c Cluster) hostPaths() []string {
	tiers, _, _ := c.tierVolumes()
	return hostPathsAmong(slices.Concat(tiers, c.Native.Volumes, c.Pods.Volumes, c.restoreVolumes()))
}

// HostPathsOf are the folders of nodes that the pods of a StatefulSet or a DaemonSet have.
func HostPathsOf(object metav1.Object) []string {
	return hostPathsAmong(slices.DeleteFunc(slices.Clone(TemplateOf(object).Spec.Volumes), isBound))
}

func hostPathsAmong(volumes []corev1.Volume) (paths []string) {
	for _, v := range volumes {
		if v.HostPath != nil {
			paths = append(paths, cleanPath(v))
		}
	}
	return paths
}

// CheckHostPaths refuses a folder of the nodes that the installation does not allow, unless the runtime has it already.
func (c Cluster) CheckHostPaths() error {
	for _, folder := range c.hostPaths() {
		if !c.mayHave(folder) {
			return fmt.Errorf("the folder %s of the nodes is not below one that this installation allows (%s): choose another, or a claim; an administrator can add it to --host-paths of the operator",
				folder, cmp.Or(strings.Join(c.allowed(), ", "), "none"))
		}
	}
	for _, v := range c.Pods.Volumes {
		if v.HostPath != nil && v.HostPath.Type != nil && *v.HostPath.Type == corev1.HostPathFileOrCreate && c.boundOf(cleanPath(v)) != "" {
			return fmt.Errorf("the volume %s has the type FileOrCreate, for which a link could lead the kubelet out of the allowed folders: make the file, and take the type File", v.Name)
		}
	}
	return nil
}

func (c Cluster) mayHave(folder string) bool {
	return c.HostPaths == nil || slices.Contains(c.Record.HostPaths, folder) || slices.ContainsFunc(c.allowed(), func(above string) bool {
		_, ok := below(above, folder)
		return ok
	})
}

func (c Cluster) allowed() (folders []string) {
	for _, folder := range *c.HostPaths {
		folders = append(folders, strings.ReplaceAll(folder, "{namespace}", c.namespace()))
	}
	if c.namespace() == c.installedIn() { // the runtimes of volumes that name a bucket cache there
		folders = append(folders, "/var/lib/goosefs-cache")
	}
	return folders
}

// caches are the folders of nodes below which the workers have theirs.
func (c Cluster) caches() (folders []string) {
	tiers, _, _ := c.tierVolumes()
	for _, own := range hostPathsAmong(tiers) {
		if c.mayHave(own) {
			folders = append(folders, path.Dir(path.Dir(own)))
		}
	}
	if c.needsSpool() || c.Writable() || c.Durable != nil {
		folders = append(folders, spoolOnNodes)
	}
	return folders
}
