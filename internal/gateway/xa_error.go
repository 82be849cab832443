package gateway

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// XACode is a return code of X/Open's XA interface.
type XACode int32

// The codes that the gateway reports.
const (
	XAHeuristicRollback XACode = 6   // XA_HEURRB: an operator or prepared-timeout rolled the branch back
	XAHeuristicCommit   XACode = 7   // XA_HEURCOM: an operator committed the branch
	XARolledBack        XACode = 100 // XA_RBROLLBACK
	XATimedOut          XACode = 106 // XA_RBTIMEOUT: rolled back by a time-out
	XAFailed            XACode = -3  // XAER_RMERR: the branch was not started, or not prepared
	XAUnknown           XACode = -4  // XAER_NOTA: no such branch
	XAInvalid           XACode = -5  // XAER_INVAL
	XAOutOfOrder        XACode = -6  // XAER_PROTO: the request does not fit the branch's state
	XAUnavailable       XACode = -7  // XAER_RMFAIL: nothing was decided, and the request may be repeated
	XADuplicate         XACode = -8  // XAER_DUPID
)

// XAError is any result of an XA request other than XA_OK.
type XAError struct {
	Code XACode
	Text string
}

func xaError(code XACode, name, what string) *XAError {
	return &XAError{code, fmt.Sprintf("transaction %s %s", name, what)}
}

func unknownBranch(name string) *XAError {
	return xaError(XAUnknown, name, "is not known: it is not open for this user on this node, and was not prepared")
}

func rolledBackBy(name string, cause Cause) *XAError {
	code, why := XARolledBack, cause.Reason
	if cause.Reason == command.ReasonTimeout {
		code = XATimedOut
	}
	if cause.Refusal != nil {
		why += ": " + cause.Refusal.Description
	}
	return xaError(code, name, "was rolled back: "+why)
}

// compareOutcome returns nil if the state's answer has the wanted outcome, and otherwise an error that
// describes the actual one.
func compareOutcome(name string, a Answer, want command.TxOutcome) *XAError {
	switch heuristic := a.Reason == command.ReasonHeuristic; {
	case a.Refusal != nil:
		return &XAError{XAUnavailable, a.Refusal.Description}
	case a.Outcome == command.TxExpired:
		return unknownBranch(name)
	case heuristic && a.Outcome == command.TxCommitted:
		return xaError(XAHeuristicCommit, name, "was committed by an operator")
	case heuristic:
		return xaError(XAHeuristicRollback, name, "was rolled back by an operator or by prepared-timeout")
	case a.Outcome == want:
		return nil
	case a.Outcome == command.TxRolledBack:
		return rolledBackBy(name, Cause{Reason: a.Reason})
	}
	return xaError(XAOutOfOrder, name, "is already "+a.Outcome.String())
}
