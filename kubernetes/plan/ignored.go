package plan

import (
	"fmt"
	"slices"
	"strings"

	"goosefs/internal/manifest"
)

// honoured are the fields that Pods and Placement have, beside those that package manifest reads.
func honoured() []string {
	names := []string{
		"status", "spec.podMetadata", "spec.imagePullSecrets", "spec.volumes", "spec.hadoopConfig", "spec.disablePrometheus", "spec.serviceAccountName",
		"spec.tolerations", "spec.nodeAffinity", "spec.placement", "spec.runtimes", "spec.dataRestoreLocation", "spec.apiGateway.resources",
		"spec.master.volumeClaimTemplates", "spec.worker.volumeClaimTemplates", "spec.fuse.cleanPolicy",
		"spec.fuse.global", // mounts are on any node
	}
	for _, role := range []string{"master", "worker", "fuse"} {
		for _, field := range []string{"podMetadata", "labels", "annotations", "nodeSelector", "tolerations", "affinity", "resources", "priorityClassName", "schedulerName", "volumeMounts", "imagePullSecrets", "serviceAccountName"} {
			names = append(names, "spec."+role+"."+field)
		}
	}
	return names
}

// Ignored are the fields and properties of an object that do nothing here. warnings are those of its manifest.
func Ignored(doc manifest.Document, warnings []manifest.Warning) []string {
	names := slices.DeleteFunc(doc.Unused(), func(name string) bool {
		return slices.Contains(honoured(), name) || strings.HasPrefix(name, "metadata.") || strings.HasSuffix(name, ".volumeType")
	})
	for _, w := range warnings {
		if name, why, _ := strings.Cut(w.Text, ": "); strings.HasPrefix(why, "no such property") {
			names = append(names, name)
		}
	}
	return names
}

// most is how long the text of an event may be.
const most = 1000

// IgnoredText tells people of such fields.
func IgnoredText(names []string) string {
	text := "these fields have no effect: "
	for i, name := range names {
		if len(text)+len(name) > most {
			return text + fmt.Sprintf("and %d more", len(names)-i)
		}
		text += name
		if i < len(names)-1 {
			text += ", "
		}
	}
	return text
}
