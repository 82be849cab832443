//go:build linux

package guides

import (
	"context"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const productionGuide = "docs/operations/production.md"

// enterDisk is enter for a cluster that must pass the check, which it would not if /tmp is a tmpfs.
func enterDisk(t *testing.T) {
	t.Setenv("TMPDIR", "/var/tmp")
	enter(t)
}

// The mistakes that need another clock or disk are planted in the nodes' reports, in package diagnose.
func TestProductionCheckPassesTheGuideAndFindsMistakes(t *testing.T) {
	enterDisk(t)
	// A busy machine has slow syncs, and passing alarms.
	patient := strings.NewReplacer("check production", "check production --max-sync 1m --wait 2m")
	t.Log(sh(t, guide(threeNodes)+`
finds() { says "CRITICAL $1.*exit 2" oncemq check production "${@:2}"; }
ages() {
	for n in "$@"; do
		curl -sS --noproxy '*' -H "Authorization: Bearer $(cat admin.token)" http://127.0.0.$n:8161/metrics
	done | grep ^oncemq_backup_age_seconds
}
finds 'backup: no good backup'
eventually says 'seconds .Inf' ages 1 2 3
`+patient.Replace(guide(productionGuide))+`
finds 'backup: the last good backup is' --max-backup-age 1ms
eventually finds 'disks: mq3 takes' --max-sync 1us
echo 'memroy: 1GiB' >> mq2.yaml
eventually finds 'restart: do not restart mq2.*memroy'
sed -i /memroy/d mq2.yaml
says 'not a part.*exit 2' oncemq check production --skip disk

# The backup's record outlives all processes, and the node that made it.
kill -9 ${pid[@]}; wait
oncemq serve -c mq2.yaml >> mq2.log 2>&1 &
openssl req -x509 $key -days 3 -subj /CN=mq3 -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE \
	-addext subjectAltName=IP:127.0.0.3 -keyout mq3.key -out mq3.pem
ONCEMQ_MEMORY=90% ONCEMQ_ADVERTISE_TLS=127.0.0.9:5671 ONCEMQ_LISTEN=0.0.0.0:5672 ONCEMQ_INSECURE_PLAINTEXT=true start 3
eventually says 'seconds [0-9]' ages 2 3
wanted='voters: mq1 is down.*CRITICAL addresses: mq3 listens on all.*CRITICAL certificates: mq3.s certificate'
wanted+='.*mq3 advertises 127.0.0.9.*CRITICAL security: mq3.*UNKNOWN clocks.*CRITICAL memory: mq3.*OK backup'
eventually finds "$wanted"
oncemq check production || true
`))
}

func TestEachMistakeFailsACheckOrLetsEveryNodeRestart(t *testing.T) {
	testkit.LongOnly(t)
	enterDisk(t)
	t.Setenv("ONCEMQ_DISK_RESERVE", "16MiB") // the script copies a data directory to memory
	sh(t, guide(threeNodes)+fileText(root+"/test/operations/guides/testdata/mistakes.sh"))
	t.Log("\n" + fileText("findings"))
}

// visit is a new client of three-nodes.md, which sends a message and consumes it.
func visit() {
	ctx, cancel := context.WithTimeout(ctx, testkit.Patience)
	defer cancel()
	c, s := tutorialSession("shop", "amqps://127.0.0.1,127.0.0.2,127.0.0.3")
	check(must(s.Sender(ctx, "visits")).Send(ctx, oncemq.NewText("pears")))
	d := must(must(s.NewReceiver(ctx, "visits", nil)).Receive(ctx))
	check(d.Accept(ctx))
	check(c.Close(ctx))
}
