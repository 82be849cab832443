package command

import "fmt"

// Kind is the first byte of a command's encoding. It is stored and replicated, so a number is never changed or
// reused. docs/format/entry.md lists the numbers.
type Kind uint8

// maxKinds is the size of the tables that a Kind indexes.
const maxKinds = 96

// Proposer says who may propose a kind of command. The state ignores a command from anybody else.
type Proposer uint8

const (
	// FromConn is for a client connection. Its ID must be the first field of the command's encoding.
	FromConn Proposer = 1 + iota
	// FromNode is for a node itself, usually on behalf of an operator.
	FromNode
	// FromConnOrNode is like FromConn, with connection 0 for the node itself.
	FromConnOrNode
	// FromLeader is for the leader's system records, which belong to no node.
	FromLeader
)

// Header is what a command declares about itself. Only Conn and Request differ between commands of one kind.
type Header struct {
	Kind Kind
	From Proposer
	// Answer is the kind of effect that answers the command, or 0 if none does.
	Answer EffectKind
	// Level is the feature level that introduced the kind. LevelOf also considers fields that were added later.
	Level uint32
	// Conn is the connection that proposed the command, or 0.
	Conn ConnID
	// Request points to the command's field that its answer repeats. It is nil if there is none.
	Request *uint64
}

// SubjectNamer is a command whose answer also names what the command was about, such as a link or a transaction.
type SubjectNamer interface {
	// NameSubject copies those fields into the answer.
	NameSubject(answer *Effect)
}

// registry describes each kind that this binary knows. It does not change after initialization.
var registry [maxKinds]struct {
	create func() Command
	from   Proposer
}

// register makes the command type T known to decoders. It panics if T's kind is taken.
func register[T any, C interface {
	*T
	Command
}]() {
	create := func() Command { return C(new(T)) }
	h := create().Header()
	if other := New(h.Kind); other != nil {
		panic(fmt.Sprintf("command: %T and %T both have kind %d", other, create(), h.Kind))
	}
	registry[h.Kind].create = create
	registry[h.Kind].from = h.From
}

// New returns an empty command of a kind, or nil if this binary does not know the kind.
func New(kind Kind) Command {
	if kind >= maxKinds || registry[kind].create == nil {
		return nil
	}
	return registry[kind].create()
}

// Kinds returns all kinds that this binary knows, in ascending order.
func Kinds() (all []Kind) {
	for kind := range Kind(maxKinds) {
		if registry[kind].create != nil {
			all = append(all, kind)
		}
	}
	return all
}

// hasConn reports whether commands of this kind begin with a connection's ID.
func (k Kind) hasConn() bool {
	return k < maxKinds && (registry[k].from == FromConn || registry[k].from == FromConnOrNode)
}

// Name returns the name of a known kind's type, such as "Send".
func (k Kind) Name() string { return fmt.Sprintf("%T", New(k))[len("*command."):] }
