package command

// RequestOf returns a pointer to the Request field of a command that the node itself may propose, and the kind
// of effect that answers it. It returns nil for other commands.
func RequestOf(c Command) (request *uint64, answer EffectKind) {
	switch c := c.(type) {
	case *QueueCreate:
		return &c.Request, EffectQueue
	case *QueueDelete:
		return &c.Request, EffectQueue
	case *QueuePurge:
		return &c.Request, EffectQueue
	case *QueuePause:
		return &c.Request, EffectQueue
	case *DuplicatesClear:
		return &c.Request, EffectQueue
	case *ConnClose:
		return &c.Request, EffectQueue
	case *SubscriptionChange:
		return &c.Request, EffectQueue
	case *SubscriptionCreate:
		return &c.Request, EffectQueue
	case *Publish:
		return &c.Request, EffectQueue
	case *Move:
		return &c.Request, EffectQueue
	case *BridgePut:
		return &c.Request, EffectQueue
	case *BridgeChange:
		return &c.Request, EffectQueue
	case *BridgeReport:
		return &c.Request, EffectQueue
	case *UserPut:
		return &c.Request, EffectUser
	case *UserDelete:
		return &c.Request, EffectUser
	case *ExternalUserPut:
		return &c.Request, EffectUser
	case *AccessPut:
		return &c.Request, EffectUser
	case *PolicyPut:
		return &c.Request, EffectPolicy
	case *PolicyDelete:
		return &c.Request, EffectPolicy
	case *Branch:
		return &c.Request, EffectBranch
	case *Outcome:
		return &c.Request, EffectOutcome
	case *TokenPut:
		return &c.Request, EffectMember
	case *MemberAdd:
		return &c.Request, EffectMember
	case *MemberRemove:
		return &c.Request, EffectMember
	case *Switchover:
		return &c.Request, EffectMember
	case *Finalize:
		return &c.Request, EffectCluster
	case *SetTime:
		return &c.Request, EffectCluster
	}
	return nil, 0
}
