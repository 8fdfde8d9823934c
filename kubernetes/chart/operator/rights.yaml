apiVersion: v1
kind: ServiceAccount
metadata: {name: goosefs-operator, namespace: goosefs-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: goosefs-operator}
rules:
  - apiGroups: [data.fluid.io]
    resources: [datasets, goosefsruntimes, dataloads, databackups]
    verbs: [get, list, watch, update, patch]
  - apiGroups: [data.fluid.io]
    resources: [dataloads, databackups] # whose ttlSecondsAfterFinished has passed
    verbs: [delete]
  - apiGroups: [data.fluid.io]
    resources: [datasets/status, goosefsruntimes/status, dataloads/status, databackups/status]
    verbs: [patch]
  - apiGroups: [data.fluid.io]
    resources: [goosefsruntimes/finalizers]
    verbs: [update]
  # What clusters are made of.
  - apiGroups: [apps]
    resources: [statefulsets, daemonsets]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [""]
    resources: [configmaps, services, persistentvolumeclaims, persistentvolumes]
    verbs: [get, create, patch, delete]
  # Folders for claims, and the nodes that pods prefer.
  - apiGroups: [""]
    resources: [persistentvolumeclaims, persistentvolumes]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims/status] # of a claim that has grown
    verbs: [patch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list, patch]
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations]
    resourceNames: [goosefs-operator]
    verbs: [get, patch]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, create, patch]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, create, patch, delete]
  - apiGroups: [""]
    resources: [pods] # which nodes need a mount
    verbs: [get, list, watch]
  - apiGroups: [""]
    resources: [pods] # cleaners and backups; dry runs of the pods of a runtime; upgrades of pods that keep running; grants for the drivers
    verbs: [create, patch]
  # What the defaults of pods have to fit into.
  - apiGroups: [""]
    resources: [limitranges, resourcequotas]
    verbs: [list]
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    resourceNames: [goosefs]
    verbs: [get]
  # For pending changes: why a pod goes, and a master that has to leave a drained node.
  - apiGroups: [""]
    resources: [namespaces, nodes]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete]
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  # The certificates and keys of runtimes and sidecars. And the masters are told what is in the Secrets that the encryptOptions of Datasets name.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch]
  # Whether Fluid still serves these objects.
  - apiGroups: [apps]
    resources: [deployments]
    resourceNames: [goosefsruntime-controller, dataset-controller]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: goosefs-operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: goosefs-operator}
subjects: [{kind: ServiceAccount, name: goosefs-operator, namespace: goosefs-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: goosefs-operator, namespace: goosefs-system}
rules:
  # Volumes that name a bucket get their objects in this namespace.
  - apiGroups: [data.fluid.io]
    resources: [datasets, goosefsruntimes]
    verbs: [create, delete]
  # One of several operators leads.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [goosefs-operator]
    verbs: [get, update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: goosefs-operator, namespace: goosefs-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: goosefs-operator}
subjects: [{kind: ServiceAccount, name: goosefs-operator, namespace: goosefs-system}]
