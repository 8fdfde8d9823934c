package plan

import (
	"cmp"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
)

// user is that of the image.
const user = 1000

func (c Cluster) masterSet(p ports, config string) *appsv1.StatefulSet {
	container := corev1.Container{
		Args:           []string{"master-only", "--no-format"},
		Env:            append([]corev1.EnvVar{fromPod("GOOSEFS_MASTER_HOSTNAME", "metadata.name")}, javaOptions("GOOSEFS_MASTER_JAVA_OPTS", c.Runtime.Master.Process)...),
		Ports:          []corev1.ContainerPort{port("rpc", p.master), port("web", p.masterWeb), port("embedded", p.journal)},
		ReadinessProbe: readiness(p.masterWeb),
	}
	if c.Restore != nil { // a backup that cannot be read ends the master, and the status shows why
		container.TerminationMessagePolicy = corev1.TerminationMessageFallbackToLogsOnError
	}
	var volumes []corev1.Volume
	journal, claims := journalName, c.journalClaims()
	if len(claims) > 0 {
		journal = claims[0].Name
	} else {
		volumes = append(volumes, corev1.Volume{Name: journal, VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}})
	}
	container.VolumeMounts = []corev1.VolumeMount{{Name: journal, MountPath: workFolder}}
	volumes = c.Native.add(&container, c.addHadoop(&container, c.addKey(&container, volumes)))
	template := c.template(roleMaster, c.Pods.Master, c.Runtime.Master.Process, config, container, volumes...)
	template.Spec.SecurityContext = &corev1.PodSecurityContext{
		RunAsNonRoot: new(true), RunAsUser: new(int64(user)), RunAsGroup: new(int64(user)), FSGroup: new(int64(user)),
	}
	if template.Spec.Affinity == nil {
		template.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: c.apart(roleMaster)}
	}
	c.ownJournal(&template.Spec)
	template.Labels["name"] = c.name() + "-master"
	set := c.statefulSet("master", roleMaster, cmp.Or(c.Now.Masters, c.Runtime.Master.Replicas), template)
	set.Spec.MinReadySeconds = 10 // a new member has to get its vote back before the next one may go
	if len(claims) > 0 {
		set.Spec.VolumeClaimTemplates = claims
		set.Spec.PersistentVolumeClaimRetentionPolicy = deleteClaims()
	}
	c.holdMasters(set, p)
	if c.Kept.Masters {
		partition(set, *set.Spec.Replicas)
	}
	return set
}

// deleteClaims has claims go with their pods, when these go for good.
func deleteClaims() *appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy {
	const gone = appsv1.DeletePersistentVolumeClaimRetentionPolicyType
	return &appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{WhenDeleted: gone, WhenScaled: gone}
}
