package shell

import (
	"context"
	"fmt"
	"strconv"
	"strings"
)

func getBlockInfoVerb() verb {
	return verb{
		name: "getBlockInfo", args: "<block id>",
		summary:  "print which file a block belongs to, and which workers hold it",
		about:    "goosefs fs stat prints the ids of a file's blocks.",
		examples: []string{"goosefs fsadmin getBlockInfo 33554432"},
		flags:    onlyJSON,
		min:      1, max: 1,
		run: func(ctx context.Context, s *session) error {
			id, err := strconv.ParseInt(s.arg(0), 10, 64)
			if err != nil || id <= 0 {
				return usagef("%q is not a block id: it is a number above 0", s.arg(0))
			}
			c, err := s.cluster()
			if err != nil {
				return err
			}
			b, err := c.BlockInfo(ctx, id)
			if err != nil {
				return err
			}
			if s.wantsJSON() {
				return s.json(map[string]any{"id": b.ID, "length": b.Length, "offset": b.Offset, "file": b.File, "path": b.Path, "workers": b.Holders})
			}
			var at []string
			for _, h := range b.Holders {
				state := ""
				if h.Near {
					state = ", nearCopy=true"
				}
				if !h.Live {
					state += ", lost"
				}
				at = append(at, fmt.Sprintf("BlockLocation{workerId=%d, address=WorkerNetAddress{host=%s, rpcPort=%d}, bytes=%d%s}", h.WorkerID, h.Host, h.Port, h.Bytes, state))
			}
			s.printf("BlockInfo{id=%d, length=%d, locations=[%s]}\n", b.ID, b.Length, strings.Join(at, ", "))
			return s.printf("This block belongs to file {id=%d, path=%s}\n", b.File, s.name(b.Path))
		},
	}
}
