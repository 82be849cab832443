package sim

import "fmt"

// vendorClients lists the clients of other brokers' protocols. Each consumes from one queue and sends to another, in a
// limited number of transactions, and sets agent.protocol to its adapter.
var vendorClients = []func(w *workload, name, in, out string, transactions int) job{
	newOpenMQClient,
	newArtemisClient,
	newSTOMPClient,
	newOpenWireClient,
}

// startVendors starts one or two of each, on the queues that the AMQP clients use. It starts at most maxClients
// clients.
func (w *workload) startVendors(maxClients int, anyQueue func() string) {
	for kind, start := range vendorClients {
		for i := range min(maxClients, 1+w.rng.IntN(2)) {
			maxClients--
			name := fmt.Sprintf("v%d-%d", kind, i)
			w.jobs = append(w.jobs, start(w, name, anyQueue(), anyQueue(), 10+w.rng.IntN(w.knobs.size)))
		}
	}
}
