package core

// claimsXattr is old data. Leaders up to release 0.6 saved the trees that mounts had claimed in this attribute of the root. It means nothing
// once those mounts have stopped, and is only hidden from clients.
const claimsXattr = "goosefs.claims"
