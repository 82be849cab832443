package core

import (
	"strconv"
	"strings"
)

const (
	artemisFactory = "org.apache.activemq.artemis.core.remoting.impl.netty.NettyConnectorFactory"
	hornetQFactory = "org.hornetq.core.remoting.impl.netty.NettyConnectorFactory"
)

// Connector tells a client how to reach a node.
type Connector struct {
	Name string
	// Factory is the Java class that makes the connection.
	Factory    string
	Parameters []Parameter
}

// Parameter is a setting of a Connector. The decoder turns booleans and numbers into text, which clients accept too.
type Parameter struct{ Key, Value string }

// The types of a parameter's value.
const (
	parameterBool = iota
	parameterInt
	parameterLong
	parameterText
)

// NewConnector returns the TCP connector for a client of the given version.
func NewConnector(v Version, name, host string, port int, tls bool) *Connector {
	c := &Connector{name, artemisFactory, []Parameter{{"host", host}, {"port", strconv.Itoa(port)}}}
	tlsKey := "sslEnabled"
	if v.HornetQ() {
		c.Factory, tlsKey = hornetQFactory, "ssl-enabled"
	}
	if tls {
		c.Parameters = append(c.Parameters, Parameter{tlsKey, "true"})
	}
	return c
}

// Get returns a parameter's value, or the empty string.
func (c *Connector) Get(key string) string {
	for _, p := range c.Parameters {
		if p.Key == key {
			return p.Value
		}
	}
	return ""
}

// HostPort returns the address to dial.
func (c *Connector) HostPort() string {
	host := c.Get("host")
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return host + ":" + c.Get("port")
}

// connector is a nullable Connector.
func (c *coder) connector(v **Connector) {
	if !c.present(*v != nil) {
		return
	}
	if c.reading {
		*v = new(Connector)
	}
	c.text(&(*v).Name)
	c.text(&(*v).Factory)
	list(c, &(*v).Parameters, 6, func(p *Parameter) { p.code(c) })
}

func (p *Parameter) code(c *coder) {
	c.text(&p.Key)
	kind := int8(parameterText)
	c.byte(&kind)
	switch kind {
	case parameterBool:
		p.Value = strconv.FormatBool(c.Number(1) != 0)
	case parameterInt:
		p.Value = strconv.Itoa(int(int32(c.Number(4))))
	case parameterLong:
		p.Value = strconv.FormatInt(int64(c.Number(8)), 10)
	case parameterText:
		c.text(&p.Value)
	default:
		c.Fail("a connector's parameter has an unknown type")
	}
}
