package gateway

import "encoding/binary"

// ClusterNumber returns the number by which a relay claims an outbox for this cluster. It is 0 if the cluster's ID is
// unknown, and negative on a development node. JavaScript can hold it exactly.
func (c *Conn) ClusterNumber() int64 {
	id := c.node.cfg.ClusterID()
	number := int64(binary.BigEndian.Uint64(id[:]) >> 12)
	if c.node.cfg.Dev {
		return -number
	}
	return number
}
