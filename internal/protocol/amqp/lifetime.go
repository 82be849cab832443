package amqp

import "github.com/oncemq/oncemq/internal/message"

// LifetimePolicy determines when a dynamic node is deleted (3.5.10 to 3.5.13). Its value is its numeric
// descriptor. It can be encoded as a value in DynamicNodeProperties. It is decoded as a *message.Described,
// which LifetimePolicyOf reads.
type LifetimePolicy uint64

// The lifetime policies.
const (
	DeleteOnClose                            = LifetimePolicy(codeDeleteOnClose)
	DeleteOnNoLinks                          = LifetimePolicy(codeDeleteOnNoLinks)
	DeleteOnNoMessages                       = LifetimePolicy(codeDeleteOnNoMessages)
	DeleteOnNoLinksOrMessages                = LifetimePolicy(codeDeleteOnNoLinksOrMessages)
	PropLifetimePolicy        message.Symbol = "lifetime-policy"
)

// AppendAMQP implements [message.Composite].
func (x LifetimePolicy) AppendAMQP(dst []byte) []byte { return append(dst, 0x00, 0x53, byte(x), 0x45) }

// LifetimePolicyOf returns the policy in dynamic node properties, whether its descriptor is numeric or
// symbolic. It returns false if the policy is missing or unknown.
func LifetimePolicyOf(m message.Map) (LifetimePolicy, bool) {
	v, _ := m.Lookup(string(PropLifetimePolicy))
	d, ok := v.(*message.Described)
	if !ok {
		return 0, false
	}
	var code uint64
	switch k := d.Descriptor.(type) {
	case uint64:
		code = k
	case message.Symbol:
		code = codeOfSymbol[string(k)]
	}
	p := LifetimePolicy(code)
	return p, p >= DeleteOnClose && p <= DeleteOnNoLinksOrMessages
}
