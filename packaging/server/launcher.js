#!/usr/bin/env node
// The command of the npm package oncemq-server. It runs the program in this platform's package.
const { spawn } = require("node:child_process");
const { constants } = require("node:os");
const { isatty } = require("node:tty");

const name = `@oncemq/server-${process.platform}-${process.arch}`;
let program;
try {
  program = require.resolve(name);
} catch {
  console.error(`oncemq: the optional dependency ${name} is not installed. See ` +
    "https://github.com/oncemq/oncemq/blob/main/docs/start/install.md#with-pip-or-npm");
  process.exit(1);
}

const child = spawn(program, process.argv.slice(2), { stdio: "inherit" });
// A terminal sends Ctrl-C to the program too, and a second signal would cut its graceful stop short.
const inTerminal = [0, 1, 2].some(isatty);
process.on("SIGINT", () => inTerminal || child.kill("SIGINT"));
process.on("SIGTERM", () => child.kill("SIGTERM"));
process.on("SIGHUP", () => child.kill("SIGHUP"));
child.on("exit", (status, signal) => process.exit(signal ? 128 + constants.signals[signal] : Number(status)));
