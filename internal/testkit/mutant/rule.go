package mutant

// Rule names what a mutant breaks: an interleaving's number in brackets, a rule of the contract (C…), a seed rule (S…),
// a row of docs/internals/testing/conformance.md, or raft's own. "" for what is no mutant.
func (m Mutant) Rule() string {
	switch m {
	case LastNumber, NoRewind:
		return "[1.1]"
	case AnyEpoch:
		return "[1.2]"
	case ConnOutlivesEpoch:
		return "[1.3]"
	case FormerConnLives:
		return "[1.4]"
	case OperationCount, OutcomeLookup:
		return "[2.1]"
	case OutcomeUndecided:
		return "[2.2]"
	case AbsentAccepted:
		return "[3.3]"
	case WithdrawPartly:
		return "[3.4]"
	case GivenUpEpochStays, StalledLeaderStays:
		return "[3.5]"
	case NoHeadroom:
		return "[8.5]"
	case GraceForever:
		return "[3.7]"
	case AlwaysLease, OneWayIsAlive:
		return "[3.8]"
	case MapOrder, PagedNeverExpires:
		return "[4.3]"
	case StreamNotStored, OutcomeNotStored, IndexApart, DuplicateForgotten, UnwrittenReadAhead, StaleRunKept,
		SplitRunKept, PagedBeforeStored:
		return "[6.1]"
	case NoSync, MemoryCut, NameNotSynced, SharedSegmentReused, CensusOfMemory, NewReferenceIgnored, MoveUnchecked,
		OldPieceUncounted:
		return "[6.2]"
	case OldQuorum, ChangeNotStored:
		return "[8.8]"
	case VoteNotStored, EarlyApply:
		return "raft"
	default:
		return m.contract()
	}
}

// contract is the rule of the contract or of the seeds.
func (m Mutant) contract() string {
	switch m {
	case HalfCommit:
		return "C1"
	case EarlyAnswer:
		return "C3"
	case MovedStays:
		return "C13"
	case PreparedNotStored, SecondDecision:
		return "C15"
	case ReturnedLast, GroupIgnored, ExclusiveIgnored:
		return "C11"
	case RollbackKeeps:
		return "C8"
	case AnythingFits, BackUnseen:
		return "row 32"
	case OneForAll:
		return "row 73"
	case PriorityIgnored:
		return "row 51"
	case DelayIgnored:
		return "row 53"
	case NumberRepeats, EarlySent, ClientRepeats, ResendStored, DuplicateStored:
		return "C9"
	case AnyAttempt:
		return "C12"
	case SyncAgain, TailNotWritten, DamageIsEnd, RecordUnchecked, AskerCounts, LowCheckpoint, RangeUnanchored,
		StateBelowLog, ValueUnchecked:
		return "C14"
	case LocalBarrier:
		return "C16"
	case UnknownRolledBack:
		return "S5"
	default:
		return ""
	}
}
