package plan

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"goosefs/kubernetes/internal/podtask"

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

// allowedVolume begins the names of the volumes of allowed folders.
const allowedVolume = "goosefs-allowed-"

// below is the path of a folder within another: "." for that one itself.
func below(above, folder string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(folder+"/", strings.TrimSuffix(above, "/")+"/")
	return path.Clean(rest), ok
}

// boundOf is the allowed folder that links in the path of another must not leave. It is empty for a folder that the runtime had before
// there were such bounds. Of several it is the outermost: an inner one could be replaced by a link.
func (c Cluster) boundOf(folder string) (bound string) {
	recorded := c.Record.Bounds[folder]
	if c.HostPaths == nil || recorded == "" && slices.Contains(c.Record.HostPaths, folder) {
		return recorded
	}
	for _, above := range c.allowed() {
		if _, ok := below(above, folder); ok && (bound == "" || len(above) < len(bound)) {
			bound = above
		}
	}
	if bound == "" {
		return recorded
	}
	return bound
}

// confine has a pod reach the folders that the runtime has chosen through their bounds. Their own volumes stay, and no process of goosefs
// mounts them: they tell what was asked for.
func (c Cluster) confine(pod *corev1.PodSpec) {
	chosen, bounds := c.hostPaths(), []string{}
	var wanted []corev1.VolumeMount
	process := &pod.Containers[0]
	for i, v := range pod.Volumes {
		if v.HostPath == nil || !slices.Contains(chosen, cleanPath(v)) {
			continue
		}
		bound := c.boundOf(cleanPath(v))
		rest, _ := below(bound, cleanPath(v))
		if bound == "" || bound == "/" || rest == "." {
			continue
		}
		if !slices.Contains(bounds, bound) {
			bounds = append(bounds, bound)
		}
		mounted := redirect(process.VolumeMounts, v.Name, fmt.Sprint(allowedVolume, slices.Index(bounds, bound)), rest)
		if kind := v.HostPath.Type; kind == nil || *kind == corev1.HostPathUnset || *kind == corev1.HostPathDirectoryOrCreate {
			pod.Volumes[i].HostPath = &corev1.HostPathVolumeSource{Path: v.HostPath.Path, Type: new(corev1.HostPathUnset)}
		} else if mounted {
			wanted = append(wanted, corev1.VolumeMount{Name: v.Name, MountPath: "/found/" + v.Name, ReadOnly: true})
		}
	}
	for i, bound := range bounds {
		pod.Volumes = append(pod.Volumes, folderOnNode(fmt.Sprint(allowedVolume, i), bound))
	}
	// The kubelet makes a subPath that is missing, so a mistyped source would be an empty one. It checks the type of a volume only if a
	// container mounts that.
	if len(wanted) > 0 {
		pod.InitContainers = append(pod.InitContainers, corev1.Container{
			Name: "find-folders", Image: process.Image, ImagePullPolicy: process.ImagePullPolicy, Resources: process.Resources,
			Command: podtask.Task{}.CommandLine(), VolumeMounts: wanted,
		})
	}
}

// redirect turns the mounts of a volume into those of a folder of another, and says whether there was one.
func redirect(mounts []corev1.VolumeMount, from, to, folder string) (found bool) {
	for i := range mounts {
		m := &mounts[i]
		if m.Name != from {
			continue
		}
		m.Name, found = to, true
		if m.SubPathExpr != "" { // not cleaned: the API server is to see a ".."
			m.SubPathExpr = unexpanded(folder) + "/" + m.SubPathExpr
		} else {
			m.SubPath = strings.TrimSuffix(folder+"/"+m.SubPath, "/")
		}
	}
	return found
}

// unexpanded keeps the kubelet from taking a $(NAME) in a text for a variable.
func unexpanded(text string) string { return strings.ReplaceAll(text, "$", "$$") }

// BoundsOf are the bounds of the folders that the pods of a StatefulSet or a DaemonSet have.
func BoundsOf(object metav1.Object) map[string]string {
	bounds := map[string]string{}
	pod := TemplateOf(object).Spec
	for _, v := range pod.Volumes {
		if v.HostPath == nil || isBound(v) || slices.ContainsFunc(pod.Containers[0].VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == v.Name }) {
			continue
		}
		for _, bound := range pod.Volumes {
			if !isBound(bound) {
				continue
			}
			if _, ok := below(cleanPath(bound), cleanPath(v)); ok {
				bounds[cleanPath(v)] = cleanPath(bound)
			}
		}
	}
	return bounds
}

// WhyNoFolder explains that the kubelet refuses a folder below a bound to a pod; empty: it does not. The kubelet logs its reason only.
func WhyNoFolder(pod *corev1.Pod) string {
	for _, s := range pod.Status.ContainerStatuses {
		if w := s.State.Waiting; w != nil && strings.Contains(w.Message, "subPath") && strings.Contains(w.Message, allowedVolume) {
			return fmt.Sprintf("pod %s does not get a folder of the node %s: a symbolic link may lead out of the allowed folder: name the link's target; an administrator can add it to --host-paths of the operator",
				pod.Name, pod.Spec.NodeName)
		}
	}
	return ""
}

func isBound(v corev1.Volume) bool {
	return v.HostPath != nil && strings.HasPrefix(v.Name, allowedVolume)
}

func cleanPath(v corev1.Volume) string { return path.Clean("/" + v.HostPath.Path) }
