// Package operator keeps clusters as their Datasets and GooseFSRuntimes say. Package plan decides; this one asks and does.
//
// # Reconcilers and parts
//
// [Operator.Start] registers a reconciler for each job, and runtimes is the main one. Each has the api (objects.go), its own state, and
// those of these parts that it needs: events, sessions, clusters, applier, operations, nodeLabels and pendingChanges.
//
// # Pending changes
//
//   - delete a worker's pod: the worker hands over to another one, or stays until its data is stored.
//   - delete a master's pod: it stops within seconds if nothing is pending or the other masters have a majority. A single one first gets 30
//     s for the pending changes; it stays until they are stored if its journal is in the pod or its node is cordoned.
//   - drain a node: the disruption budgets allow one master and one worker at a time. They allow none while that pod holds pending changes
//     that no other could take over, and no master while another is still joining.
//   - scale down: workers hand over first. A worker that is not running is kept while changes are pending, and so is the last one when you
//     scale to 0.
//   - upgrade the operator, or edit the runtime: pods restart one at a time; see package rollout. Workers of an earlier operator, and a single master with
//     its journal in the pod, are replaced when nothing is pending: pause programs that write all the time.
//   - take a writable pvc:// or local:// mount away, or change its volume: the edit is refused until nothing is pending: pause programs
//     that write.
//   - delete the runtime: the operator waits for the pending changes, stops the mounts, waits for their last writes, and then removes the
//     rest.
//   - delete only the Dataset: the cluster runs on, and stores what is pending.
//   - delete the namespace, or the runtime with --cascade=foreground: Kubernetes deletes all pods at once. Masters and workers stay until
//     all is stored. The namespace may take five more minutes to go.
package operator
