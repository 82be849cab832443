package mutant

// Mutants of the rules about who may change a subscription. TestOwnerTestsFindMutants in package state finds them.
var (
	// ReaderReplacesDeclared lets a reader with another selector replace a subscription that an operator has declared.
	ReaderReplacesDeclared = define("reader-replaces-declared", "C33", byOwners,
		in("broker/state subscriptionTable.checkSubscribe").never(`s.declared`))
	// ClientDeletesDeclared lets a client unsubscribe from such a subscription.
	ClientDeletesDeclared = define("client-deletes-declared", "C33", byOwners,
		in("broker/state subscription.checkClientMayDelete").always(`!s.declared`))
	// NewLoginGetsATwin gives a reader an empty subscription beside the one of its former user.
	NewLoginGetsATwin = define("new-login-gets-a-twin", "C33", byOwners,
		in("broker/state subscriptionTable.checkNoNamesake").always(`!sb.cluster.has(command.NamesakesAreRefused)`))
	// TransferHidesOwn hands a subscription to a user that has one of its name, which no reader then finds.
	TransferHidesOwn = define("transfer-hides-own", "C33", byOwners,
		in("broker/state operator.checkSubscriptionTransfer").never(`own != nil`))
)

// Owners returns the mutants that the tests of a subscription's owner must find.
func Owners() []Mutant { return foundBy(byOwners) }
