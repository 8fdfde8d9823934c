apiVersion: v1
kind: Namespace
metadata:
  name: goosefs-system
  # The driver is privileged, and the cleaners of runtimes have folders of the nodes.
  labels: {pod-security.kubernetes.io/enforce: privileged}
