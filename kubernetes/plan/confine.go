package plan

// The kubelet follows symbolic links in the path of a hostPath volume, wherever they lead. In a subPath it follows only those that stay
// within the volume, and no link can be swapped in meanwhile. So pods get the allowed folder as a volume, and the rest as a subPath.

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"goosefs/kubernetes/internal/podtask"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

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
