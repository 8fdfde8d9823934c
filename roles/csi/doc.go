// Package csi is the node driver of Kubernetes: it mounts datasets, keeps the connections of these mounts to the kernel, and shows them
// to pods. A pod of its own serves each mount and needs no rights: it gets the connection from the driver, and gives it back to a driver
// that has started anew. So programs notice neither that the driver is replaced, nor that the pod is.
//
// How does a pod get a snapshot's image? The driver mounts it over the volume, by loop devices on two files of the dataset's mount
// (image.go).
package csi

// Name is that of the driver in Kubernetes.
const Name = "csi.goosefs.io"
