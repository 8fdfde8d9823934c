package core

import "time"

// mostClockAhead bounds the status times that are taken from clients.
const mostClockAhead = time.Hour

// StatusTime is what a command takes of the status time, in nanoseconds, that a mount has shown for new bytes. 0 leaves it to the command.
func (co *Core) StatusTime(shown int64) int64 {
	if shown < 0 || shown > co.Now().Add(mostClockAhead).UnixNano() || !co.Store.KeepsStatusTimes() {
		return 0
	}
	return shown
}
