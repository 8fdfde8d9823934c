package plan

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// WritersWithoutGroup are the users other than root who may try to write to a claim of a pod that has no fsGroup. -1 stands for the user
// of an image that must not be root.
func WritersWithoutGroup(pod *corev1.Pod, v corev1.Volume, claim *corev1.PersistentVolumeClaim) (users []int64) {
	all := cmp.Or(pod.Spec.SecurityContext, &corev1.PodSecurityContext{})
	writable := slices.ContainsFunc(claim.Spec.AccessModes, func(mode corev1.PersistentVolumeAccessMode) bool { return mode != corev1.ReadOnlyMany })
	if all.FSGroup != nil || v.PersistentVolumeClaim.ReadOnly || !writable {
		return nil
	}
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		if !slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == v.Name && !m.ReadOnly }) {
			continue
		}
		own := cmp.Or(c.SecurityContext, &corev1.SecurityContext{})
		switch user := cmp.Or(own.RunAsUser, all.RunAsUser); {
		case user != nil && *user != 0:
			users = append(users, *user)
		case user == nil && *cmp.Or(own.RunAsNonRoot, all.RunAsNonRoot, new(false)):
			users = append(users, -1)
		}
	}
	return users
}
