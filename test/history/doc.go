// Package history tests what clients see when the history of a journal ends or goes back: no read gives the bytes of another version
// than the one that it opened, and no write lands in another file.
package history
