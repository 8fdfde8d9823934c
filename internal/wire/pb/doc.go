// Package pb is the generated code of GooseFS's protocol.
package pb
