package plan

import (
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// podsLike makes a pod of each word. Its letters: r ready, c on a claim, o without time to hand over, d deleted at noon, p pending.
func podsLike(words string) (pods []corev1.Pod) {
	for word := range strings.FieldsSeq(words) {
		p := corev1.Pod{Spec: corev1.PodSpec{
			TerminationGracePeriodSeconds: new(int64(stopWithin.Seconds())), Volumes: []corev1.Volume{{Name: "j"}},
			Containers: []corev1.Container{{Name: roleMaster, VolumeMounts: []corev1.VolumeMount{{Name: "j", MountPath: workFolder}}}},
		}}
		for _, letter := range word {
			switch letter {
			case 'r':
				p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
			case 'c':
				p.Spec.Volumes[0].PersistentVolumeClaim = &corev1.PersistentVolumeClaimVolumeSource{}
			case 'o':
				p.Spec.TerminationGracePeriodSeconds = new(int64(45))
			case 'd':
				p.DeletionTimestamp, p.DeletionGracePeriodSeconds = &metav1.Time{Time: noon.Add(stopWithin)}, p.Spec.TerminationGracePeriodSeconds
			case 'p':
				p.Status.Phase = corev1.PodPending
			}
		}
		pods = append(pods, p)
	}
	return pods
}

func exposed(b *Backlog, masters, workers string, changes ...func(*Exposure)) Exposure {
	e := Exposure{Backlog: b, Masters: podsLike(masters), Workers: podsLike(workers)}
	e.Size, e.Voters = len(e.Masters), len(e.Masters)
	for _, change := range changes {
		change(&e)
	}
	return e
}

func TestNextHolds(t *testing.T) {
	none, names, bytes, stuck := &Backlog{}, &Backlog{Changes: 1}, &Backlog{Changes: 1, Bytes: 1}, &Backlog{Changes: 1, Bytes: 1, Stuck: true}
	all := Holds{Pending: true, MasterEviction: true, WorkerEviction: true, MasterUpdate: true, WorkerUpdate: true}
	first := Holds{MasterUpdate: true, WorkerUpdate: true}
	for name, test := range map[string]struct {
		last Holds
		e    Exposure
		want Holds
	}{
		"nothing is pending":          {all, exposed(none, "ro", "ro"), Holds{}},
		"one of each":                 {Holds{}, exposed(bytes, "rc", "r"), Holds{Pending: true, MasterEviction: true, WorkerEviction: true}},
		"no worker is needed":         {Holds{}, exposed(names, "rc", "r"), Holds{Pending: true, MasterEviction: true}},
		"others can take over":        {all, exposed(stuck, "r r r", "r r"), Holds{Pending: true}},
		"the other worker goes":       {Holds{}, exposed(bytes, "r r r", "r rd"), Holds{Pending: true, WorkerEviction: true}},
		"a worker could not stop":     {Holds{}, exposed(stuck, "r r r", "r"), Holds{Pending: true, WorkerEviction: true, WorkerUpdate: true}},
		"pods that stop at once":      {Holds{}, exposed(names, "ro", "ro r"), all},
		"a master has no vote yet":    {Holds{}, exposed(none, "r r r", "r", func(e *Exposure) { e.Voters = 2 }), Holds{MasterEviction: true}},
		"a master is about to start":  {Holds{}, exposed(none, "r r p", "r"), Holds{MasterEviction: true}},
		"no answer":                   {all, exposed(nil, "p", "r"), all},
		"no first answer":             {first, exposed(nil, "ro", "ro"), first},
		"masters that never answered": {first, exposed(nil, "p", "o"), Holds{}},
		"people discard":              {all, exposed(stuck, "ro", "ro", func(e *Exposure) { e.Discard = true }), Holds{Pending: true}},
		"the namespace goes":          {Holds{}, exposed(none, "rd", "rd", func(e *Exposure) { e.Ending = true }), Holds{Ending: true}},
	} {
		if got := NextHolds(test.last, test.e); got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}

func TestMayStop(t *testing.T) {
	pending := &Backlog{Changes: 1}
	ending := func(e *Exposure) { e.Ending = true }
	for name, test := range map[string]struct {
		e       Exposure
		drained bool
		after   time.Duration
		want    bool
	}{
		"all is stored":            {exposed(&Backlog{}, "rd", "", ending), true, 0, true},
		"the namespace goes":       {exposed(pending, "rcd rc rc", "", ending), false, time.Hour, false},
		"the runtime goes":         {exposed(nil, "rcd", "", func(e *Exposure) { e.Deleted = true }), false, time.Hour, false},
		"people discard":           {exposed(pending, "rd", "", ending, func(e *Exposure) { e.Discard = true }), false, 0, true},
		"the others go on":         {exposed(pending, "rd r r", ""), true, 0, true},
		"two journals would go":    {exposed(pending, "rd rd r", ""), false, time.Hour, false},
		"two masters will be back": {exposed(pending, "rcd rcd rc", ""), false, 0, true},
		"the only journal":         {exposed(pending, "rd", ""), false, time.Hour, false},
		"uploads may end first":    {exposed(pending, "rcd", ""), false, time.Second, false},
		"it will be back":          {exposed(pending, "rcd", ""), false, time.Minute, true},
		"it may not be back":       {exposed(pending, "rcd", ""), true, time.Hour, false},
	} {
		if got := test.e.MayStop(&test.e.Masters[0], test.drained, noon.Add(test.after)); got != test.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestMayMove(t *testing.T) {
	for masters, want := range map[string]bool{"p": false, "p r r": true, "p p r": false, "p rd r": false, "p p r r r": false} {
		if exposed(&Backlog{}, masters, "").MayMove() != want || exposed(nil, masters, "").MayMove() {
			t.Errorf("%s: want %v", masters, want)
		}
	}
}

func TestDurableAmong(t *testing.T) {
	for provisioner, onNodes := range map[string]bool{"ebs.csi.aws.com": false, Provisioner: true, "kubernetes.io/no-provisioner": true} {
		standard := storagev1.StorageClass{Provisioner: provisioner}
		standard.Annotations = map[string]string{"storageclass.kubernetes.io/is-default-class": "true"}
		if got := DurableAmong([]storagev1.StorageClass{{Provisioner: "other"}, standard}); got.OnNodes != onNodes {
			t.Errorf("%s: %+v", provisioner, got)
		}
	}
}

func TestWritableCluster(t *testing.T) {
	const writable = `apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: d, namespace: default}
spec: {accessModes: [ReadWriteMany], mounts: [{mountPoint: "s3://bucket/", name: b}]}
---
apiVersion: data.fluid.io/v1alpha1
kind: GooseFSRuntime
metadata: {name: d, namespace: default}
spec:
  replicas: 2
  tieredstore: {levels: [{mediumtype: SSD, path: /mnt, quota: 1G}]}
`
	for name, test := range map[string]struct {
		more     string
		change   func(*Cluster)
		has, not []string
	}{
		"it ran before": {
			has: []string{"pre-stop", "terminationGracePeriodSeconds: 86400", "stop.stuck.timeout=24h", "path: /var/lib/goosefs/default/d/drafts", "partition: 0"},
			not: []string{"volumeClaimTemplates", "replication.durable", "maxUnavailable: 0"},
		},
		"default class": {
			change: func(c *Cluster) { c.Durable = &Durable{} },
			has:    []string{"volumeClaimTemplates", "durable=2", "durable.min=1"}, not: []string{"storageClassName", "initContainers", "emptyDir"},
		},
		"no default class": {change: func(c *Cluster) { c.Durable = &Durable{OnNodes: true} }, has: []string{"storageClassName: goosefs-journal", `"user":1000,"private":true`}},
		"its own choices": {
			more:   "  properties: {goosefs.user.file.replication.durable: '3', goosefs.worker.stop.timeout: 1min}\n  master: {volumeClaimTemplates: [{metadata: {name: mine}}]}\n",
			change: func(c *Cluster) { c.Durable = &Durable{OnNodes: true} },
			has:    []string{"name: mine", "durable=3"}, not: []string{"goosefs-journal", "durable.min", "stop.timeout=24h", "initContainers"},
		},
		"held":        {change: func(c *Cluster) { c.Holds = Holds{WorkerEviction: true, WorkerUpdate: true} }, has: []string{"maxUnavailable: 0", "partition: 2"}},
		"before 1.21": {change: func(c *Cluster) { c.BetaBudgets = true }, has: []string{"policy/v1beta1"}, not: []string{"policy/v1\n"}},
	} {
		c, err := cluster(t, writable+test.more)
		if err != nil {
			t.Fatal(err)
		}
		if test.change != nil {
			test.change(&c)
		}
		objects, err := c.Processes()
		if err != nil {
			t.Fatal(err)
		}
		text, _ := yaml.Marshal(objects)
		for _, words := range test.has {
			if !strings.Contains(string(text), words) {
				t.Errorf("%s: no %q", name, words)
			}
		}
		for _, words := range test.not {
			if strings.Contains(string(text), words) {
				t.Errorf("%s: %q", name, words)
			}
		}
		for _, object := range objects {
			if set, ok := object.(*appsv1.StatefulSet); ok && set.Name == "d-master" && test.more == "" {
				if got := DurableOf(set); (got == nil) != (c.Durable == nil) || got != nil && *got != *c.Durable {
					t.Errorf("%s: the masters show %+v", name, got)
				}
			}
		}
		if script := c.Cleaner().Spec.Template.Spec.Containers[0].Command[2]; !strings.Contains(script, `"journals","drafts"`) {
			t.Errorf("%s: journals and drafts stay on the nodes: %s", name, script)
		}
	}
}
