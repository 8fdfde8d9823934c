package up

import (
	"fmt"
	"strconv"

	"goosefs/internal/conf"
	"goosefs/internal/host/memory"
)

const memoryProperty = "goosefs.memory.limit"

// divideMemory gives each pod its share of the memory as its limit, unless the manifest sets one.
func (b *builder) divideMemory() {
	if b.settings.memory == 0 {
		return
	}
	var tiers int64 // of one worker
	for _, t := range b.plan.tiers {
		for i, path := range t.paths {
			if t.alias == "MEM" && b.settings.inMemory(path) {
				tiers += t.quotas[i]
			}
		}
	}
	count := map[Role]int{}
	for _, pod := range b.plan.Pods {
		count[pod.Role]++
	}
	g := memory.Group{
		Masters: count[RoleMaster], Workers: count[RoleWorker], Mounts: count[RoleFuse], Proxies: count[RoleProxy], Tiers: tiers * int64(count[RoleWorker]),
	}
	s := memory.Divide(b.settings.memory, g)
	if s.Overcommitted {
		b.plan.Notes = append(b.plan.Notes, fmt.Sprintf("the MEM tiers of %s do not fit into %s of memory: lower their quotas",
			conf.FormatSize(g.Tiers), conf.FormatSize(b.settings.memory)))
	}
	limits := map[Role]memory.Share{RoleMaster: s.Master, RoleWorker: s.Worker + memory.Share(tiers), RoleFuse: s.Mount, RoleProxy: s.Proxy}
	for _, pod := range b.plan.Pods {
		if pod.Properties[memoryProperty] == "" {
			pod.Properties[memoryProperty] = strconv.FormatInt(int64(limits[pod.Role]), 10)
		}
	}
}
