package openwire

import (
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/message/jms"
)

// Magic follows the length and type of the first frame in each direction.
const Magic = "ActiveMQ"

// maxOptions limits the options of a WireFormatInfo, which is read before the login. Clients send about 15.
const maxOptions = 256

// WireFormatInfo is the greeting. An encoding option is on only if both sides ask for it, and a Codec never does. So
// there are no fields for the tight encoding, the cache, stack traces and frames without a length.
type WireFormatInfo struct {
	// Header is not transmitted.
	Header
	Version Version
	// Host is the host in the client's URL, or the URL's option wireFormat.host.
	Host string
	// MaxInactivity is the silence in milliseconds after which a side closes the connection, and InitialDelay the time
	// before it starts to check. The lower value of the two sides applies. A MaxInactivity of 0 turns the check off.
	MaxInactivity, InitialDelay int64
	// MaxFrameSize is in bytes, or 0 for no limit. The client applies the lower value in both directions.
	MaxFrameSize                  int64
	TCPNoDelay                    bool
	ProviderName, ProviderVersion string
}

// Type returns TypeWireFormatInfo.
func (*WireFormatInfo) Type() Type { return TypeWireFormatInfo }

// FromJava reports whether the sender is ActiveMQ's Java client, which does not always name a host. The clients for
// .NET and C++ never do, and have another ProviderName or none.
func (p *WireFormatInfo) FromJava() bool { return p.ProviderName == "ActiveMQ" || p.Host != "" }

// UsesJakarta reports whether the sender is ActiveMQ's Java client 6 or later. That has no package javax.jms, and
// translates such names only in version 12 of the protocol.
func (p *WireFormatInfo) UsesJakarta() bool {
	first, _, _ := strings.Cut(p.ProviderVersion, ".")
	major, err := strconv.Atoi(first)
	return p.ProviderName == "ActiveMQ" && err == nil && major >= 6
}

func (p *WireFormatInfo) fields(c *coder) {
	var options []byte
	if !c.reading {
		c.out = append(c.out, Magic...)
		options = p.encodeOptions()
	} else if string(c.Take(len(Magic))) != Magic {
		c.Fail("the greeting does not start with " + Magic)
	}
	c.int((*int32)(&p.Version))
	c.bytes(&options)
	if c.reading {
		c.end()
		c.Rest = options
		p.decodeOptions(c)
	}
}

// option is the name of an option, and the field that holds it.
type option struct {
	name   string
	text   *string
	number *int64
	flag   *bool
}

func (p *WireFormatInfo) options() []option {
	return []option{
		{name: "Host", text: &p.Host},
		{name: "MaxInactivityDuration", number: &p.MaxInactivity},
		{name: "MaxInactivityDurationInitalDelay", number: &p.InitialDelay}, // the protocol's spelling
		{name: "MaxFrameSize", number: &p.MaxFrameSize},
		{name: "TcpNoDelayEnabled", flag: &p.TCPNoDelay},
		{name: "ProviderName", text: &p.ProviderName},
		{name: "ProviderVersion", text: &p.ProviderVersion},
		{name: "TightEncodingEnabled", flag: new(bool)},
		{name: "CacheEnabled", flag: new(bool)},
		{name: "StackTraceEnabled", flag: new(bool)},
		{name: "SizePrefixDisabled", flag: new(bool)},
	}
}

func (p *WireFormatInfo) encodeOptions() []byte {
	var fields jms.Fields
	for _, o := range p.options() {
		switch {
		case o.flag != nil:
			fields.Add([]byte(o.name), jms.Bool(*o.flag))
		case o.number != nil:
			fields.Add([]byte(o.name), jms.Long(*o.number))
		case *o.text != "":
			fields.Add([]byte(o.name), jms.String([]byte(*o.text)))
		}
	}
	return AppendMap(nil, fields)
}

func (p *WireFormatInfo) decodeOptions(c *coder) {
	fields := c.readMap(nil, valueLimits{fields: maxOptions})
	for _, o := range p.options() {
		switch v, _ := fields.Get(o.name); {
		case o.flag != nil && v.Kind == jms.KindBool:
			*o.flag = v.Bits != 0
		case o.number != nil && v.IsInteger():
			*o.number = v.Bits
		case o.text != nil && v.Kind == jms.KindString:
			*o.text = string(v.Data)
		}
	}
}
