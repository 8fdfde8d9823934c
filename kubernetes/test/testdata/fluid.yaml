# What Fluid 1.0.8 has made of a runtime, as far as it is in the way: pods with two containers, and a volume of its driver.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: old-master, labels: {app: goosefs, release: old, role: goosefs-master, app.kubernetes.io/managed-by: Helm}}
spec:
  replicas: 1
  serviceName: old-master
  selector: {matchLabels: {app: goosefs, release: old, role: goosefs-master, name: old-master}}
  template:
    metadata: {labels: {app: goosefs, release: old, role: goosefs-master, name: old-master}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - {name: goosefs-master, image: "localhost/busybox:1", command: [sleep, "100000"]}
        - {name: goosefs-job-master, image: "localhost/busybox:1", command: [sleep, "100000"]}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: default-old}
spec:
  capacity: {storage: 100Pi}
  accessModes: [ReadOnlyMany]
  storageClassName: fluid
  claimRef: {namespace: default, name: old}
  persistentVolumeReclaimPolicy: Retain
  csi: {driver: fuse.csi.fluid.io, volumeHandle: default-old}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: old}
spec: {accessModes: [ReadOnlyMany], storageClassName: fluid, volumeName: default-old, resources: {requests: {storage: 100Pi}}}
---
apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: old, finalizers: [fluid-dataset-controller-finalizer]}
spec:
  mounts: [{mountPoint: "http://source.default.svc.cluster.local/apache/hbase/stable/", name: hbase}]
---
apiVersion: data.fluid.io/v1alpha1
kind: GooseFSRuntime
metadata: {name: old, finalizers: [goosefs-runtime-controller-finalizer]}
spec:
  replicas: 1
  master:
    volumeClaimTemplates:
      - metadata: {name: journal}
        spec: {accessModes: [ReadWriteOnce], storageClassName: "", volumeName: journal, resources: {requests: {storage: 1Gi}}}
  goosefsVersion: {image: ccr.ccs.tencentyun.com/qcloud/goosefs, imageTag: v1.2.0}
  tieredstore: {levels: [{mediumtype: MEM, path: /dev/shm, quota: 1G, high: "0.95", low: "0.7"}]}
---
apiVersion: data.fluid.io/v1alpha1
kind: DataLoad
metadata: {name: warm}
spec: {dataset: {name: old, namespace: default}, target: [{path: /hbase, replicas: 1}]}
---
# A disk for the journal of the master.
apiVersion: v1
kind: PersistentVolume
metadata: {name: journal}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  local: {path: /mnt/journal}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [n1]}]}]}}
