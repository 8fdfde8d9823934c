package proc

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
)

// ProcessStat returns the fields starttime and state of /proc/PID/stat. The name of the program, in parentheses, may hold
// anything, so fields are counted from its end.
func ProcessStat(pid int) (start uint64, state byte, err error) {
	path := "/proc/" + strconv.Itoa(pid) + "/stat"
	data, err := os.ReadFile(path)
	if err != nil {
		return 0, 0, err
	}
	fields := bytes.Fields(data[bytes.LastIndexByte(data, ')')+1:])
	if len(fields) < 20 {
		return 0, 0, fmt.Errorf("%s: %d fields after the name, want 20 or more", path, len(fields))
	}
	start, err = strconv.ParseUint(string(fields[19]), 10, 64)
	return start, fields[0][0], err
}
