# The image of the operator, and of the clusters.
image: goosefs:0.8.0-dev
# The folder of the kubelet on the nodes.
kubelet: /var/lib/kubelet
# Runtimes may use folders of the nodes below these only. {namespace} stands for the namespace of the runtime.
hostPaths: [/mnt, /dev/shm]
# Secrets for the image, as in [{name: registry}]. The pods of a runtime look for Secrets of the same names in their own namespace.
imagePullSecrets: []
# Where the operator runs.
nodeSelector: {}
tolerations: []
# Where the driver runs, and so where pods can use datasets. It tolerates all taints.
driverNodeSelector: {}
