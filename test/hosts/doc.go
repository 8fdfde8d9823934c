// Package hosts runs clusters on hosts of their own, by goosefs join and by the packages, as the README and the manual say. Each host is a
// systemd, or an idle process, in new namespaces, over this machine's files and a layer that is thrown away.
// It needs root.
//
//	make test STEPS=systemd                                             all tests
//	go test ./test/hosts -v -run PullThePlug -program $PWD/goosefs      three hosts die with their disks; -seed 2 is another story
package hosts
