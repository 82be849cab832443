package message

// SymbolSet holds symbols that a Reader returns without allocating. It must not change once it is in use.
type SymbolSet map[string]Symbol

// NewSymbolSet returns the set of the given symbols.
func NewSymbolSet(names ...Symbol) SymbolSet {
	m := make(SymbolSet, len(names))
	for _, n := range names {
		m[string(n)] = n
	}
	return m
}

// knownSymbols has the symbols that are frequent in annotations.
var knownSymbols = NewSymbolSet(
	"x-opt-oncemq-number", "x-opt-oncemq-known", "x-opt-oncemq-unknown", "x-opt-oncemq-operations",
	"x-opt-jms-msg-type", "x-opt-jms-dest", "x-opt-jms-reply-to", "x-opt-delivery-time", "queue", "reason",
)
