# kubectl apply -k kubernetes installs the operator. The helm chart is made of the same files.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
  - chart/crds/datasets.yaml
  - chart/crds/goosefsruntimes.yaml
  - chart/crds/dataloads.yaml
  - chart/crds/databackups.yaml
  - chart/operator/preferences.yaml
  - chart/operator/priority.yaml
  - chart/operator/rights.yaml
  - chart/operator/deployment.yaml
  - chart/operator/driver.yaml
  - chart/operator/journals.yaml
# With Kubernetes 1.19 and kubectl 1.21 or newer, add:
# patches: [{path: seccomp.yaml}]
