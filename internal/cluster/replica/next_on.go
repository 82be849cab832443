//go:build nextlevel

package replica

import "github.com/oncemq/oncemq/internal/broker/command"

// nextLevelTimer proposes a command that exists only at the next feature level, once the state has reached that
// level. Only builds for upgrade tests contain it. An older node would stop at the command, so the tests can
// tell that the level was not raised too early (see [7.1] in internal/rules.md).
func (l *leader) nextLevelTimer() {
	if l.progress.level >= command.Level {
		l.logger.Info("a census is proposed", "event", "cluster.changed", "level", l.progress.level)
		l.proposeSystem(&command.Census{})
	}
}
