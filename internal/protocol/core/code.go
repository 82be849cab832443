package core

import "fmt"

// Code is the kind of an Exception. JMS clients throw a plain JMSException unless the comment names another class.
type Code int32

// The codes that both HornetQ and Artemis know. HornetQ's client cannot decode any other.
const (
	CodeInternal           Code = 0
	CodeUnsupported        Code = 1 // IllegalStateException
	CodeNotConnected       Code = 2
	CodeNoQueue            Code = 100 // InvalidDestinationException
	CodeQueueExists        Code = 101 // InvalidDestinationException
	CodeClosed             Code = 102 // IllegalStateException
	CodeBadFilter          Code = 103 // InvalidSelectorException
	CodeIllegalState       Code = 104 // IllegalStateException
	CodeSecurity           Code = 105 // JMSSecurityException
	CodeAddressExists      Code = 107
	CodeVersion            Code = 108 // the client tries its next lower version
	CodeRolledBack         Code = 111 // TransactionRolledBackException
	CodeTryLater           Code = 112 // during a failover the client repeats CreateSession
	CodeDuplicateID        Code = 113
	CodeMetadataTaken      Code = 114 // InvalidClientIDException
	CodeSharedQueueDiffers Code = 118
	CodeAddressFull        Code = 210
)

// refuse returns an *Exception.
func refuse(code Code, format string, args ...any) error {
	return &Exception{Code: code, Text: fmt.Sprintf(format, args...), Correlation: NoCorrelation}
}
