// Package kernels tests goosefs mount on the hosts that users have. Its tests hold on every supported kernel: make old-kernels runs them
// with only the abilities of Linux 4.18 (see mimic), and one on Debian's kernel (see emulate).
package kernels
