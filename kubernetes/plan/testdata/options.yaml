apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata: {name: training, namespace: science}
spec:
  accessModes: [ReadWriteMany]
  owner: {uid: 1005, gid: 1006, user: ann, group: lab}
  tolerations: [{key: gpu, operator: Exists}]
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: disk, operator: In, values: [nvme]}]}]}
  mounts:
    - {mountPoint: "cosn://pictures-1250000000/", path: /pictures}
---
apiVersion: data.fluid.io/v1alpha1
kind: GooseFSRuntime
metadata: {name: training, namespace: science}
spec:
  replicas: 2
  podMetadata: {labels: {team: lab}}
  properties: {goosefs.user.block.size.bytes.default: 16MB}
  master:
    resources: {requests: {memory: 1Gi}}
    volumeClaimTemplates: [{metadata: {name: journal}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}}]
    properties: {goosefs.master.rpc.port: "19998"}
  worker:
    nodeSelector: {disk: nvme}
    env: {TZ: UTC}
  apiGateway:
    enabled: true
    resources: {limits: {memory: 2Gi}}
    properties: {goosefs.proxy.requests.max: "100"}
  fuse:
    args: [fuse, "--fuse-opts=kernel_cache,rw"]
    tolerations: [{key: gpu, operator: Exists}]
  tieredstore:
    levels:
      - {mediumtype: MEM, path: /dev/shm, quota: 1G}
      - {mediumtype: SSD, path: "/mnt/a,/mnt/b", quota: 200G, high: "0.9", low: "0.8"}
