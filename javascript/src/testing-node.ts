// One node of a test's cluster, as a child process.
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { createServer } from "node:net";
import { text } from "node:stream/consumers";

const REQUEST_MS = 5000;
const LOG_TAIL = 4000;

/** One node. It keeps its addresses and its data across restarts. */
export class Node {
  readonly #command: string[];
  #process?: ChildProcess;
  #ended?: Promise<unknown>;
  #failure?: Error;

  /** @internal */
  constructor(
    /** The host:port for clients. */
    readonly address: string,
    /** The host:port of the admin API and the console, which is also the value for --admin. */
    readonly admin: string,
    command: string[],
  ) {
    this.#command = [...command, "--listen", address, "--admin", admin];
  }

  /** Starts a killed node, and does nothing for a running one. It does not wait; see Cluster.ready. */
  start(): void {
    if (this.#process) return;
    const [program, ...args] = [...guard(), ...this.#command];
    const child = spawn(program, args, { env: environment(), stdio: ["ignore", "ignore", "pipe"] });
    let log = "";
    child.stderr.on("data", (data) => {
      log = (log + data).slice(-LOG_TAIL);
    });
    this.#process = child;
    this.#ended = once(child, "close").catch((error) => [error]).then(([status]) => {
      if (this.#process === child) this.#failure = new Error(`the node has ended by itself (${status}):\n${log}`);
    });
  }

  /** Ends the node as kill -9 does, and waits for that. */
  async kill(): Promise<void> {
    const child = this.#process;
    this.#process = undefined;
    child?.kill("SIGKILL");
    await this.#ended;
  }

  /** @internal Returns whether the node was started and not killed. It throws if the node has ended by itself. */
  isRunning(): boolean {
    if (this.#failure) throw this.#failure;
    return this.#process !== undefined;
  }

  /** @internal Returns the admin API's answer, or "" for an object that does not exist. It throws for any other. */
  async get(path: string): Promise<string> {
    const request = get(`http://${this.admin}${path}`, { agent: false, signal: AbortSignal.timeout(REQUEST_MS) });
    request.on("error", () => {}); // once the answer has begun, reading it reports the error
    const [response]: IncomingMessage[] = await once(request, "response");
    const body = await text(response);
    const status = response.statusCode;
    if (status === 404) return "";
    if (status !== 200) throw new Error(`${this.admin}${path} has answered ${status}: ${body}`);
    return body;
  }
}

let guardCommand: string[] | undefined;

/** Returns the start of a command whose process ends with this one, even after kill -9. Only Linux has one. */
function guard(): string[] {
  const options = ["--pdeathsig", "KILL"];
  guardCommand ??= spawnSync("setpriv", [...options, "true"]).status === 0 ? ["setpriv", ...options] : [];
  return guardCommand;
}

/** Leaves out the user's settings, which are meant for a real cluster. */
function environment(): NodeJS.ProcessEnv {
  const kept = Object.entries(process.env).filter(([name]) => !name.startsWith("ONCEMQ_"));
  return { ...Object.fromEntries(kept), ONCEMQ_CONFIG: "" };
}

const FIRST_PORT = 10_000;
const PORTS = 20_000;
let probes = randomInt(PORTS);

/** Returns an address below the ephemeral ports. On Linux, each process has a loopback address of its own. */
export async function freeAddress(): Promise<string> {
  const own = [62_500, 250, 1].map((unit) => 1 + Math.floor(process.pid / unit) % 250);
  const host = process.platform === "linux" ? `127.${own.join(".")}` : "127.0.0.1";
  for (let tries = 0; tries < 1000; tries++) {
    const port = FIRST_PORT + probes++ % PORTS;
    const server = createServer().listen(port, host);
    const isFree = await once(server, "listening").then(() => true, () => false);
    if (!isFree) continue;
    await once(server.close(), "close");
    return `${host}:${port}`;
  }
  throw new Error(`cannot listen on any port of ${host}`);
}
