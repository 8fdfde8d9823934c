package plan

import corev1 "k8s.io/api/core/v1"

// spoolOnNodes is where workers whose tiers are all in memory keep written data until it is persisted. It outlives the pod and a restart
// of the node. Journals and the drafts of mounts are there for the same reason.
const spoolOnNodes = "/var/lib/goosefs"

// needsSpool says whether workers have no disk: all tiers are in memory, and the work folder, which lies on the last, is not on a claim.
func (c Cluster) needsSpool() bool {
	folders := 0
	for _, l := range c.Runtime.Levels {
		if l.MediumType != "MEM" {
			return false
		}
		folders += len(l.Paths)
	}
	return len(c.Pods.Worker.Claims) < folders
}

// addSpool mounts a folder of the node at the default of goosefs.worker.spool.folder, if one is needed.
func (c Cluster) addSpool(container *corev1.Container, volumes []corev1.Volume) []corev1.Volume {
	if !c.needsSpool() {
		return volumes
	}
	container.VolumeMounts = append(container.VolumeMounts, corev1.VolumeMount{Name: "spool", MountPath: workFolder + "/worker/spool", SubPathExpr: "$(POD)/spool"})
	return append(volumes, folderOnNode("spool", c.cacheFolder(spoolOnNodes)))
}
