# Folders of nodes for the journals of writable datasets, where Kubernetes has no default storage class.
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: goosefs-journal}
provisioner: journal.goosefs.io
volumeBindingMode: WaitForFirstConsumer
