package host

import (
	"encoding/binary"
	"os"
	"strings"
	"testing"
)

func TestInitHas(t *testing.T) {
	offer := func(words ...uint32) FuseInit {
		r, _ := binary.Append(make([]byte, 52), binary.NativeEndian, words)
		return r
	}
	for name, c := range map[string]struct {
		offer         FuseInit
		large, resend bool
	}{
		"none":           {nil, false, false},
		"4.18":           {offer(1<<22 - 1), false, false},
		"5.4":            {offer(1<<26 - 1), true, false},
		"unused padding": {offer(1<<26-1, 0xff), true, false},
		"6.6":            {offer(1<<31-1, 0x1f), true, false},
		"6.9":            {offer(1<<31-1, 0xff), true, true},
	} {
		if large, resend := c.offer.Has(LargeRequests), c.offer.Has(Resend); large != c.large || resend != c.resend {
			t.Errorf("%s: large requests %v, resend %v", name, large, resend)
		}
	}
}

func TestManualHasEachAbility(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range KernelAbilities() {
		if row := "| " + a.Name + " | " + a.Since + " | " + a.Without; !strings.Contains(string(page), row) {
			t.Errorf("docs/reference/limits.md lacks: %s", row)
		}
	}
}
