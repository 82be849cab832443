package openwire

import (
	"fmt"
	"strings"
)

// The classes of exceptions. See also Codec.Jakarta.
const (
	ClassJMS                   = "javax.jms.JMSException"
	ClassIllegalState          = "javax.jms.IllegalStateException"
	ClassInvalidClientID       = "javax.jms.InvalidClientIDException"
	ClassInvalidDestination    = "javax.jms.InvalidDestinationException"
	ClassInvalidSelector       = "javax.jms.InvalidSelectorException"
	ClassMessageFormat         = "javax.jms.MessageFormatException"
	ClassResourceAllocation    = "javax.jms.ResourceAllocationException"
	ClassTransactionRolledBack = "javax.jms.TransactionRolledBackException"
	ClassSecurity              = "java.lang.SecurityException"
	ClassXA                    = "javax.transaction.xa.XAException"
)

// Exception is a Java exception. A client instantiates Class, so it must never come from another client.
type Exception struct{ Class, Text string }

// Error returns the text.
func (e *Exception) Error() string { return e.Text }

// Refuse returns an exception with a formatted text.
func Refuse(class, format string, args ...any) *Exception {
	return &Exception{Class: class, Text: fmt.Sprintf(format, args...)}
}

func (c *coder) exception(v **Exception) {
	if !c.present(*v != nil) {
		return
	}
	if c.reading {
		*v = new(Exception)
	}
	class := &(*v).Class
	if name, ok := strings.CutPrefix(*class, "javax.jms."); ok && c.jakarta {
		class = new("jakarta.jms." + name)
	}
	c.string(class)
	c.string(&(*v).Text)
}
