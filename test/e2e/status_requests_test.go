package e2e_test

import (
	"fmt"
	"testing"
)

func TestStatusNamesTheBusiestDirectory(t *testing.T) {
	t.Parallel()
	o := newOneLine(t)
	for i := range 40 {
		o.put(fmt.Sprintf("logs/day-%d/f", i), nil)
	}
	o.put("other/f", nil)
	o.expect(o.mounting("a"), 0, "")
	for i := range 40 {
		o.expect(o.command("fs", "ls", "-f", o.path("a", "logs", fmt.Sprint("day-", i))), 0, "")
	}
	o.expect(o.command("status", "a"), 0, "% in "+o.path("a", "logs")+": ")
	for range 10 {
		o.expect(o.command("fs", "ls", "-f", o.path("a")), 0, "")
	}
	o.expect(o.command("status", "a"), 0, "% elsewhere in "+o.path("a")+": ")
	o.expect(o.command("status", "--json", "a"), 0, `"busiestDirectories":[{"path":"`+o.path("a", "logs")+`"`)
}
