# For clusters that keep Fluid 1.1 or newer: its CacheRuntimes of this class run goosefs. It needs no operator of goosefs.
# Each runtime's namespace needs the Secret goosefs-authority: see docs/reference/fluid.md.
apiVersion: data.fluid.io/v1alpha1
kind: CacheRuntimeClass
metadata: {name: goosefs}
fileSystemType: goosefs
dataOperationSpecs:
  - {name: DataLoad, command: [goosefs-operator, cache-runtime, load]}
topology:
  master:
    service: {headless: {}}
    executionEntries:
      mountUFS: {command: [goosefs-operator, cache-runtime, mount], timeout: 60}
      reportSummary: {command: [goosefs-operator, cache-runtime, report], timeout: 30}
    template:
      spec:
        securityContext: {runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000}
        containers:
          - name: master
            image: goosefs:0.8.0-dev
            command: [goosefs-operator, cache-runtime, start]
            env: &pod
              - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
              - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            volumeMounts: [{name: journal, mountPath: /var/lib/goosefs}, &mount {name: authority, mountPath: /etc/goosefs-authority}]
        volumes: [{name: journal, emptyDir: {}}, &authority {name: authority, secret: {secretName: goosefs-authority}}]
  worker:
    service: {headless: {}}
    template:
      spec:
        securityContext: {runAsUser: 0, runAsGroup: 0}
        containers:
          - name: worker
            image: goosefs:0.8.0-dev
            command: [goosefs-operator, cache-runtime, start]
            env: *pod
            volumeMounts: [{name: state, mountPath: /var/lib/goosefs}, *mount]
        volumes: [{name: state, emptyDir: {}}, *authority]
  client:
    template:
      spec:
        containers:
          - name: client
            image: goosefs:0.8.0-dev
            command: [goosefs-operator, cache-runtime, start]
            env: *pod
            securityContext: {privileged: true, runAsUser: 0, runAsGroup: 0}
            volumeMounts: [*mount]
        volumes: [*authority]
