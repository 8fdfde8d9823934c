package wire

// FORMERLY Package coherence has what mounts and their leader must agree on: which changes a subscription covers, and how long each side waits
// for the other. It does no I/O and takes no locks.
