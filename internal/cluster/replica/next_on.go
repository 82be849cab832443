//go:build nextlevel

package replica

import "github.com/oncemq/oncemq/internal/broker/command"

// nextLevelTimer proposes a command that exists only at the next feature level, once the state has reached that
// level. Upgrade tests use it, because an older node would stop at the command [7.1].
func (c *consensus) nextLevelTimer() {
	if c.progress.level >= command.Level {
		c.logger.Info("a census is proposed", "event", "cluster.changed", "level", c.progress.level)
		c.proposeSystem(&command.Census{})
	}
}
