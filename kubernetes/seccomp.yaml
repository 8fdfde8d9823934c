# The default seccomp profile for the operator's pod. Kubernetes 1.18 refuses the field, so kustomization.yaml names this in a comment.
apiVersion: apps/v1
kind: Deployment
metadata: {name: goosefs-operator, namespace: goosefs-system}
spec: {template: {spec: {securityContext: {seccompProfile: {type: RuntimeDefault}}}}}
