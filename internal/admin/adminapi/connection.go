package adminapi

import (
	"time"

	"github.com/oncemq/oncemq/internal/admin/events"
)

// Connection describes a client connection on any node.
type Connection struct {
	ID       string `json:"id"`
	Node     uint64 `json:"node"`
	NodeName string `json:"node_name"`
	User     string `json:"user"`
	// Client is the connection's container ID, or the client ID that it has set.
	Client    string `json:"client"`
	Consumers int    `json:"consumers"`
	// TemporaryConsumers counts those of them that read a temporary address, such as a library's queue for answers.
	TemporaryConsumers int `json:"temporary_consumers"`
	// Protocol is amqp, openmq, core, stomp or openwire.
	Protocol string `json:"protocol"`
	Socket
	// OldPassword is true if it has logged in with a password that is no longer its user's newest.
	OldPassword bool `json:"old_password"`
}

// Socket holds the details that only the connection's node knows. It is zero if that node does not respond, or
// runs an older version.
type Socket struct {
	// Name is what the program calls itself, if anything. Nothing verifies it, and it need not be unique.
	Name string `json:"name"`
	// Address is the client's host and port, and Since when it connected.
	Address string    `json:"address"`
	Since   time.Time `json:"since,omitzero"`
	// BytesIn came from the client and BytesOut went to it, not counting the login, TLS and WebSocket.
	BytesIn  uint64 `json:"bytes_in"`
	BytesOut uint64 `json:"bytes_out"`
	// TLS is the version, 1.2 or 1.3, or none. Certificate is the subject of the client's certificate, if it has one.
	TLS         string `json:"tls"`
	Certificate string `json:"certificate"`
	// Login is scram, password, certificate, ldap, oidc, anonymous, or internal for a bridge of this cluster.
	Login string `json:"login"`
}

// Consumer describes a link that receives messages. Connection is "0" while the link waits for its client to
// reconnect.
type Consumer struct {
	Address    string `json:"address"`
	Link       string `json:"link"`
	Connection string `json:"connection"`
	User       string `json:"user"`
	Client     string `json:"client"`
	// Name is the start of what the program calls itself, if anything. It needs feature level 8.
	Name     string `json:"name"`
	Selector bool   `json:"selector"`
	// SelectorText is equivalent to the link's selector combined with that of its subscription.
	SelectorText string `json:"selector_text"`
	// Credit is how many more messages the consumer will take, and Held how many it has not settled. Unsettled
	// is the age of the oldest unsettled delivery, in seconds.
	Credit    uint32 `json:"credit"`
	Held      uint32 `json:"held"`
	Unsettled uint64 `json:"unsettled_s"`
	// Resumes is true if it keeps its unsettled messages when it reconnects.
	Resumes bool `json:"resumes"`
}

// Owner is the JSON form of gateway.Owner. Session is the channel number.
type Owner struct {
	Connection string `json:"connection"`
	User       string `json:"user"`
	Client     string `json:"client"`
	Session    uint16 `json:"session"`
	// Node is the node that the client is connected to.
	Node uint64 `json:"node"`
}

// Session is the JSON form of gateway.SessionInfo.
type Session struct {
	Owner
	Links        int  `json:"links"`
	Transactions int  `json:"transactions"`
	Resumes      bool `json:"resumes"`
}

// Link is the JSON form of gateway.LinkInfo. Address is empty for the anonymous relay.
type Link struct {
	Owner
	Name      string `json:"name"`
	Role      string `json:"role"`
	Address   string `json:"address"`
	Credit    int    `json:"credit"`
	Unsettled int    `json:"unsettled"`
	Blocked   bool   `json:"blocked"`
}

// OpenTransaction is the JSON form of gateway.TxInfo, with times in seconds.
type OpenTransaction struct {
	Owner
	ID     string         `json:"id"`
	Reason string         `json:"reason"`
	Age    int            `json:"age_s"`
	Idle   int            `json:"idle_s"`
	Sends  map[string]int `json:"sends"`
	Holds  map[string]int `json:"holds"`
	// Empty reports that it has neither sent, received nor failed. JMS clients keep one for each transacted session.
	Empty bool `json:"empty"`
}

// Unreachable is a member whose part of a list is missing.
type Unreachable struct {
	Node uint64 `json:"node"`
	Name string `json:"name"`
	// Error is the reason why the member could not be asked.
	Error string `json:"error"`
}

// NodeEvent is an event, and the node that logged it.
type NodeEvent struct {
	Node uint64 `json:"node"`
	// NodeName is set in the list of the whole cluster.
	NodeName string `json:"node_name,omitempty"`
	events.Event
}
