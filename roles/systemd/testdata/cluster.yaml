apiVersion: data.fluid.io/v1alpha1
kind: Dataset
metadata:
  name: hbase
spec:
  mounts:
    - mountPoint: https://mirrors.tuna.tsinghua.edu.cn/apache/hbase/stable/
      name: hbase
    - mountPoint: cosn://bucket/data
      name: data
      options:
        fs.cosn.bucket.region: ap-guangzhou
      encryptOptions:
        - name: fs.cosn.userinfo.secretKey
          valueFrom: {secretKeyRef: {name: keys, key: cos}}
---
apiVersion: v1
kind: Secret
metadata:
  name: keys
stringData:
  cos: hush-mount
---
apiVersion: data.fluid.io/v1alpha1
kind: GooseFSRuntime
metadata:
  name: hbase
spec:
  replicas: 2
  tieredstore:
    levels:
      - {mediumtype: MEM, path: /dev/shm, quota: 1G, high: "0.9", low: "0.7"}
      - {mediumtype: HDD, path: "/mnt/disk1,/mnt/disk2", quotaList: "2G,4G", high: "0.8", low: "0.7"}
  properties:
    goosefs.user.file.writetype.default: CACHE_THROUGH
    aws.secretKey: hush $HOME "all"
  master:
    replicas: 3
    properties:
      goosefs.master.rpc.port: "26000"
      goosefs.master.daily.backup.enabled: "true"
    env:
      GREETING: it's `me`
  worker:
    properties:
      goosefs.worker.rpc.port: "26003"
  apiGateway:
    enabled: true
    properties:
      goosefs.proxy.web.port: "9000"
