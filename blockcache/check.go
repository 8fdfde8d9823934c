package blockcache

// Check returns the error of [Open] for options that are wrong, or directories that are not one worker's. It changes nothing: a worker may be
// at work there. Of the directories in former that the options leave out, it returns those with files that are the only copy of their bytes.
func Check(o Options, former []string) (abandoned []string, err error) {
	if o, err = o.withDefaults(); err != nil {
		return nil, err
	}
	c, used := &Cache{}, map[string]bool{o.Spool.Path: true}
	for _, t := range o.Tiers {
		for _, d := range t.Dirs {
			used[d.Path] = true
			if _, err := (&dir{path: d.Path}).readIdentity(); !isSick(err) { // Open goes on without a sick disk
				c.dirs = append(c.dirs, &dir{path: d.Path})
			}
		}
	}
	if _, err := c.findOwner(); err != nil {
		return nil, err
	}
	for _, path := range former {
		if used[path] {
			continue
		}
		if files, _, _ := countKept(path, "blocks"); files > 0 { // a disk may be left out because it cannot be read
			abandoned = append(abandoned, path)
		}
	}
	return abandoned, nil
}
