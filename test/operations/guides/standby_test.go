//go:build linux

package guides

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const standbySite = "docs/operations/standby.md"

// The clients work through both switchovers, and know only the main site's addresses.
func TestStandbyGuideRunsUnderLoad(t *testing.T) {
	testkit.LongOnly(t)
	enter(t)
	script := guide(standbySite)
	for _, edit := range [][2]string{
		{"oncemq cluster switchover dr", "mkfifo loaded; $TEST_BINARY load > loaded & load=$!; read < loaded\n"},
		{"oncemq cluster switchover main\n", `says 'is a standby.*exit 2' oncemq check ready -c mq1.yaml
			says 'hears a leader.*exit 1' oncemq cluster promote -c mq1.yaml --yes
			says 'all the votes.*exit 1' oncemq cluster promote -c mq5.yaml --yes
			says 'no member is at the site.*exit 1' oncemq cluster switchover mian` + "\n"},
		{"kill -9 ${pid[1]}", "kill $load; wait $load\n"},
		{"oncemq cluster promote -c mq4.yaml --yes", "says 'is lost.*exit 2' oncemq cluster promote -c mq4.yaml\n"},
		{"oncemq serve -c mq1.yaml 2>&1", "says 'is fenced.*exit 1' oncemq serve -c mq2.yaml & fenced=$!\n"},
		{"for n in 1 2 3; do\n  mv", "wait $fenced\n"},
	} {
		if !strings.Contains(script, edit[0]) {
			t.Fatalf("the guide lacks %q", edit[0])
		}
		script = strings.Replace(script, edit[0], edit[1]+edit[0], 1)
	}
	t.Log(sh(t, guide(threeNodes)+script+"says 'OK.*3 of 3' oncemq check cluster -c mq1.yaml --wait 2m"))
}

// A cluster that forms itself gets its standby from the list. A main site that was only frozen is fenced, also
// without the promoted node, and comes back as the standby when it is emptied.
func TestListedStandbyIsPromotedAndTheOldSiteJoinsIt(t *testing.T) {
	enter(t)
	t.Log(sh(t, `set -v; openssl rand -hex 32 > secret
	for n in 1 2; do
		printf "name: mq$n\ndata: mq$n\nlisten: 127.0.0.$n:5672\nadmin: 127.0.0.$n:8161\ncluster-secret-file: secret\n" \
			> $n.yaml
		echo 'members: mq1=127.0.0.1:5673,mq2=127.0.0.2:5673@dr' >> $n.yaml
		oncemq serve -c $n.yaml > $n.log 2>&1 & pid[$n]=$!
	done
	oncemq check ready -c 1.yaml --wait 2m; oncemq queue create kept -c 1.yaml
	oncemq check standby -c 1.yaml --wait 2m; says 'mq2 +dr +standby +up +[0-9.]+s/' oncemq cluster status -c 1.yaml
	says 'standby_lag_bytes.peer="2"' curl -fsS -H "Authorization: Bearer $(cat mq1/admin.token)" 127.0.0.1:8161/metrics
	says kept oncemq queue ls -c 2.yaml
	kill -STOP ${pid[1]}
	oncemq cluster promote -c 2.yaml --yes
	says 'active site is dr' oncemq cluster status -c 2.yaml
	kill -CONT ${pid[1]}; wait ${pid[1]} && exit 1; grep 'is fenced' 1.log
	kill -9 ${pid[2]}; wait ${pid[2]} || true
	says 'is fenced.*exit 1' oncemq serve -c 1.yaml
	rm -r mq1; oncemq serve -c 1.yaml > 1.log 2>&1 &
	eventually grep 'mq2 does not answer' 1.log
	oncemq serve -c 2.yaml > 2.log 2>&1 &
	oncemq check standby -c 2.yaml --wait 2m
	says 'timeline 1.*active site is dr.*mq1 +main +standby' oncemq cluster status -c 2.yaml
	says kept oncemq queue ls -c 1.yaml`))
}
