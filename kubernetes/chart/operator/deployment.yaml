apiVersion: apps/v1
kind: Deployment
metadata: {name: goosefs-operator, namespace: goosefs-system}
spec:
  replicas: 1
  selector: {matchLabels: {app: goosefs-operator}}
  template:
    metadata: {labels: {app: goosefs-operator}}
    spec:
      serviceAccountName: goosefs-operator
      priorityClassName: goosefs
      # value imagePullSecrets: imagePullSecrets
      # value nodeSelector: nodeSelector
      # value tolerations: tolerations
      securityContext:
        runAsNonRoot: true
        # from 1.19: seccompProfile: {type: RuntimeDefault}
      containers:
        - name: operator
          # The clusters run this image, too.
          image: goosefs:0.8.0-dev
          command: [/usr/bin/goosefs-operator]
          # Runtimes may use folders of the nodes below these only.
          args: ["--host-paths=/mnt,/dev/shm"]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          readinessProbe: {httpGet: {path: /readyz, port: 8081}, periodSeconds: 2, timeoutSeconds: 5}
          livenessProbe: {httpGet: {path: /healthz, port: 8081}, periodSeconds: 20, timeoutSeconds: 15}
          resources: {requests: {cpu: 100m, memory: 64Mi}}
