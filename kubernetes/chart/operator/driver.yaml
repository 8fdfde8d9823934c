# The driver of the nodes mounts datasets for pods. Mounts go on while it is replaced.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.goosefs.io}
spec:
  attachRequired: false
  podInfoOnMount: true
  volumeLifecycleModes: [Persistent, Ephemeral]
  # The default has the same effect, because the volumes have no fsType. Older servers do not let this field change.
  # from 1.29: fsGroupPolicy: None
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: goosefs-csi, namespace: goosefs-system}
spec:
  selector: {matchLabels: {app: goosefs-csi}}
  template:
    metadata:
      labels: {app: goosefs-csi}
      # It has to outlast the jobs of a node that is scaled away.
      annotations: {cluster-autoscaler.kubernetes.io/enable-ds-eviction: "false"}
    spec:
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      # value imagePullSecrets: imagePullSecrets
      # value nodeSelector: driverNodeSelector
      automountServiceAccountToken: false
      containers:
        - name: driver
          image: goosefs:0.8.0-dev
          command: [goosefs, csi, --kubelet=/var/lib/kubelet, --mounts=/run/goosefs, "--namespace=$(POD_NAMESPACE)", --grants=/etc/goosefs-grants/annotations]
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          securityContext: {privileged: true, runAsUser: 0, runAsGroup: 0}
          resources: {requests: {cpu: 10m, memory: 32Mi}}
          volumeMounts:
            - {name: registry, mountPath: /var/lib/kubelet/plugins_registry}
            - {name: pods, mountPath: /var/lib/kubelet/pods, mountPropagation: Bidirectional}
            - {name: mounts, mountPath: /run/goosefs, mountPropagation: Bidirectional}
            - {name: read-ahead, mountPath: /sys/devices/virtual/bdi}
            - {name: grants, mountPath: /etc/goosefs-grants, readOnly: true}
      volumes:
        # The operator says by annotations of this pod which pods get a volume that names a bucket.
        - {name: grants, downwardAPI: {items: [{path: annotations, fieldRef: {fieldPath: metadata.annotations}}]}}
        - {name: registry, hostPath: {path: /var/lib/kubelet/plugins_registry, type: DirectoryOrCreate}}
        - {name: pods, hostPath: {path: /var/lib/kubelet/pods, type: DirectoryOrCreate}}
        - {name: mounts, hostPath: {path: /run/goosefs, type: DirectoryOrCreate}}
        - {name: read-ahead, hostPath: {path: /sys/devices/virtual/bdi, type: Directory}}
