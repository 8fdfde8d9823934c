package roles

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

func TestUnchangedMappings(t *testing.T) {
	entry := func(head string, anonymous, swap int) string {
		return fmt.Sprintf("%s\nRss: 8 kB\nAnonymous: %d kB\nSwap: %d kB\nVmFlags: rd mr mw me sd\n", head, anonymous, swap)
	}
	smaps := entry("1000-2000 r-xp 00000000 fe:00 17 /usr/bin/goosefs", 0, 0) +
		entry("2000-3000 r--p 00001000 fe:00 17 /usr/bin/goosefs (deleted)", 0, 0) +
		entry("3000-4000 r--p 00002000 fe:00 17 /usr/bin/goosefs", 4, 0) + // relocated
		entry("4000-5000 r--p 00003000 fe:00 17 /usr/bin/goosefs", 0, 4) +
		entry("5000-6000 rw-p 00004000 fe:00 17 /usr/bin/goosefs", 0, 0) +
		entry("6000-7000 r--s 00000000 fe:00 18 /var/lib/goosefs/namespace.db", 0, 0) +
		entry("7000-8000 r-xp 00000000 00:00 0 [vdso]", 0, 0)
	if got, want := unchangedMappings(smaps), []mapping{{0x1000, 0x2000}, {0x2000, 0x3000}}; !slices.Equal(got, want) {
		t.Errorf("%x, want %x", got, want)
	}
	own, err := os.ReadFile("/proc/self/smaps")
	if err != nil || len(unchangedMappings(string(own))) == 0 {
		t.Errorf("nothing is found of this program: %v", err)
	}
}
