// Package kubeletpb is the generated code of the calls by which a driver registers with the kubelet.
package kubeletpb
