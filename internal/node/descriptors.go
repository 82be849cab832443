package node

// Clients may use half of the process's file descriptors, and admin connections an eighth. The rest is reserved
// for the log, the state store and the peers, because a write that fails for lack of a descriptor would stop
// the node.
const (
	clientShare = 2
	adminShare  = 8
)

// These limits apply however many descriptors there are.
const (
	maxClients = 10_000
	maxAdmins  = 256
)

// connectionLimits returns the maximum numbers of concurrent client connections and admin connections.
func connectionLimits(descriptors int) (clients, admins int) {
	return max(1, min(maxClients, descriptors/clientShare)), max(1, min(maxAdmins, descriptors/adminShare))
}
