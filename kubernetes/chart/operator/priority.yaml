# The priority of the operator and of the pods of runtimes. No job preempts them, and they preempt no job.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: goosefs}
value: 1000000000
preemptionPolicy: Never
description: Masters, workers and mounts of goosefs, on which running jobs depend.
