package command

// RequestOf is for the commands that a node may give itself: where the number stands that their answer repeats, and that answer's kind. Of others it is nil.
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
	case *UserPut:
		return &c.Request, EffectUser
	case *UserDelete:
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
	case *Finalize:
		return &c.Request, EffectCluster
	case *SetTime:
		return &c.Request, EffectCluster
	}
	return nil, 0
}
