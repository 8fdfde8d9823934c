// Package clusterpb is the generated code of the calls between goosefs processes.
package clusterpb
