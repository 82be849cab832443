package admin

import "time"

// Setup is what "oncemq check production" needs to know of one node.
type Setup struct {
	// MachineMemory is the machine's memory, or the container's limit if that is lower. It is 0 if unknown.
	MachineMemory uint64 `json:"machine_memory_bytes"`
	// SyncSeconds is the median time of the node's latest appends to its log, or 0 if there was none.
	SyncSeconds float64 `json:"sync_seconds"`
	// Unadvertised names the settings that listeners on all interfaces lack: advertise, advertise-tls.
	Unadvertised []string `json:"unadvertised,omitempty"`
	// Insecure names the settings that give up authentication, encryption or durability.
	Insecure []string `json:"insecure,omitempty"`
	// Certificates are as in [Status].
	Certificates []Certificate `json:"certificates,omitempty"`
	// UncertifiedHost is the host that the node advertises for TLS, if its certificate is not valid for it.
	UncertifiedHost string `json:"uncertified_host,omitempty"`
	// ClockAlarms and OtherAlarms together are the alarms of [Status].
	ClockAlarms []string `json:"clock_alarms,omitempty"`
	OtherAlarms []string `json:"other_alarms,omitempty"`
}

// Inspection is what a node finds when it reads its files again. That is too costly to be part of [Setup].
type Inspection struct {
	// StartFaults are the reasons why the node would not start again, or would be refused by its peers or clients.
	StartFaults []string `json:"start_faults,omitempty"`
	// StartUnknown says why the node cannot tell that, if it cannot.
	StartUnknown string `json:"start_unknown,omitempty"`
	// Pending names the settings for addresses, TLS and logins whose value or file a restart would change.
	Pending []string `json:"pending,omitempty"`
	// DataInMemory reports that the data directory is on tmpfs or ramfs.
	DataInMemory bool `json:"data_in_memory,omitempty"`
	// Chain has the certificates that the node presents to clients, in DER form. An older release leaves it out.
	Chain [][]byte `json:"chain,omitempty"`
	// CAs has the CA for clients that expires next, and the next and the last of each other setting and bridge.
	CAs []TrustedCA `json:"cas,omitempty"`
}

// TrustedCA describes a CA that a node trusts.
type TrustedCA struct {
	// For is the name of a setting, or "bridge NAME".
	For     string    `json:"for"`
	Subject string    `json:"subject"`
	Expires time.Time `json:"expires"`
	// MaybeUnused is set if the servers may need only another CA of its bundle, which expires later.
	MaybeUnused bool `json:"maybe_unused,omitempty"`
}
