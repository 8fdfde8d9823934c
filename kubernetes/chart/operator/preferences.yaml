# New pods prefer the nodes that cache the datasets which they use, and get the claims of dataset:// mounts read-only.
# A worker prefers its own last node.
# Without an answer within a second they are made as they are.
# The operator adds its certificate, and a condition that limits the calls to workers and pods with claims.
# Pods with one of Fluid's labels for sidecars get those, and cannot be made without an answer.
apiVersion: v1
kind: Service
metadata: {name: goosefs-operator, namespace: goosefs-system}
spec:
  selector: {app: goosefs-operator}
  ports: [{port: 443, targetPort: 9443, protocol: TCP}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: goosefs-operator}
webhooks:
  - name: prefer.goosefs.io
    admissionReviewVersions: [v1]
    sideEffects: NoneOnDryRun # an event about a writer without an fsGroup
    failurePolicy: Ignore
    timeoutSeconds: 1
    clientConfig: {service: {name: goosefs-operator, namespace: goosefs-system, path: /prefer}}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  - name: sidecar.goosefs.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    objectSelector: {matchLabels: {serverless.fluid.io/inject: "true"}}
    clientConfig: {service: {name: goosefs-operator, namespace: goosefs-system, path: /sidecar}}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  - name: fuse-sidecar.goosefs.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    objectSelector: {matchLabels: {fuse.sidecar.fluid.io/inject: "true"}}
    clientConfig: {service: {name: goosefs-operator, namespace: goosefs-system, path: /sidecar}}
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
