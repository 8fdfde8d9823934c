package fuse

import (
	"os"
	"reflect"
	"strings"
	"testing"
)

func TestCredentials(t *testing.T) {
	const status = "Uid:\t0\t0\t0\t7\nGid:\t0\t0\t0\t8\nGroups:\t9 10 \nVmSize:\t4 kB\nCapEff:\t0000000000000004\n"
	if c, known := parseCredentials(status); !known || !reflect.DeepEqual(c, callerCredentials{UID: 7, Groups: []uint32{8, 9, 10}, ReadsAll: true}) {
		t.Errorf("%+v, %t", c, known)
	}
	for name, status := range map[string]string{
		"hidden": "", "of the kernel": strings.Replace(status, "VmSize", "Other", 1), "garbled": strings.Replace(status, "10", "x", 1),
	} {
		if _, known := parseCredentials(status); known {
			t.Errorf("a thread that is %s is known", name)
		}
	}
	w := newCallerWatcher(nil)
	if c, known := w.Credentials(uint32(os.Getpid())); !known || int(c.UID) != os.Geteuid() {
		t.Errorf("this process: %+v, %t", c, known)
	}
	if _, known := w.Credentials(0); known {
		t.Error("a thread of another PID namespace is known")
	}
}
