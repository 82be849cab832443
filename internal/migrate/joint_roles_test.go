package migrate

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const (
	twoUsers = `<user name="both"><role name="b"/><role name="a"/></user><user name="one"><role name="a"/></user>`
	oneTopic = `<addresses><address name="t"><multicast/></address></addresses>`
)

func TestUserKeepsWhatItsRolesAllowedOnlyTogether(t *testing.T) {
	t.Parallel()
	const users = `'users':{'both':{'roles':['a+b']},'one':{}}}`
	checkExamples(t, map[string]example{
		"subscribing": {
			twoUsers + oneTopic + secured("t", "consume", "a", "createNonDurableQueue", "b"),
			`{'topics':['t'],'roles':{'a+b':{'grants':{'t':['consume']}}},` + users, `also gets the role "a+b"`,
		},
		"creating and deleting": {
			twoUsers + secured("q.#", "createAddress", "a", "createDurableQueue", "b", "deleteAddress", "b",
				"deleteDurableQueue", "a"),
			`{'roles':{'a+b':{'grants':{'q.#':['create','delete']}}},` + users, "",
		},
		"a queue with a rule of its own": {
			twoUsers + queueWith("q", "") + secured("q", "consume", "a") + secured("q::q", "consume", "b"),
			`{'queues':['q'],'roles':{'a+b':{'grants':{'q':['consume']}}},` + users, "",
		},
		"all operations": {
			twoUsers + secured("mops.#", "view", "a") + secured("mops.queue.#", "view", "b"),
			`{'roles':{'a+b':{'grants':{'#':['view']}}},` + users, "",
		},
		"an exception that the other role fills": {
			twoUsers + senders("q.#", "a", "q", "b"),
			`{'roles':{'a+b':{'grants':{'q.#':['send']}},'b':{'grants':{'q':['send']}}},` +
				`'users':{'both':{'roles':['b','a+b']},'one':{}}}`, "",
		},
		"neither role could subscribe": {
			twoUsers + oneTopic + secured("t", "consume", "a,b", "createDurableQueue", "c"),
			`{'topics':['t'],'users':{'both':{},'one':{}}}`, "",
		},
		"an old role has the name": {
			twoUsers + secured("q", "createAddress", "a", "createDurableQueue", "b", "send", "a+b"),
			`{'roles':{'a+b':{'grants':{'q':['send']}},'a+b-2':{'grants':{'q':['create']}}},` +
				`'users':{'both':{'roles':['a+b-2']},'one':{}}}`, "",
		},
	})
}

func TestClassicUserKeepsANameWhoseKindsHadDifferentGroups(t *testing.T) {
	t.Parallel()
	user := strings.Replace(simpleUser, `groups="g"`, `groups="g,h"`, 1)
	r, err := translateClassic(within("broker", user+authorized(sendToA+`<authorizationEntry topic="a.>" write="h"/>`)))
	testkit.Must(t, err)
	if got := valid(t, r); !strings.Contains(got, `'g+h':{'grants':{'a.#':['send']}}`) {
		t.Error(got)
	}
}
