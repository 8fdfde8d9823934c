// Package follow tests how whole clusters follow a bucket that others write to: bucket events, and the feed of changes.
package follow
