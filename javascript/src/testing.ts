// The module oncemq/testing: real nodes for an application's tests, as child processes that a test can kill.
import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { mkdtemp } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { checkOptions } from "./errors.js";
import { freeAddress, Node } from "./testing-node.js";

export type { Cluster, Node };

const PATIENCE_MS = 120_000;
const POLL_MS = 20;
const ADVICE = "put oncemq on the PATH, or set $ONCEMQ, or install the package oncemq-server from its file: " +
  "https://github.com/oncemq/oncemq/blob/main/docs/start/install.md";

export interface ClusterOptions {
  /**
   * A file for `oncemq def apply`. A node applies it at each start, before it admits clients, and skips its users,
   * roles and bridges.
   */
  definitions?: string;
  /** The program. By default it is $ONCEMQ, then that of the package oncemq-server, then oncemq on the PATH. */
  binary?: string;
  /** Further arguments of `oncemq serve`. */
  flags?: string[];
}

/**
 * Starts 1, 3 or 5 nodes on loopback, without users or TLS, and waits until they are ready. The caller must close the
 * cluster. It throws if the program is missing, or if a node refuses its flags or definitions.
 */
export async function startCluster(size: number, options: ClusterOptions = {}): Promise<Cluster> {
  checkOptions(options, ["definitions", "binary", "flags"]);
  const { definitions, binary = process.env.ONCEMQ || packagedBinary() || "oncemq", flags = [] } = options;
  if (![1, 3, 5].includes(size)) throw new RangeError(`a cluster has 1, 3 or 5 nodes, not ${size}`);
  const { error } = spawnSync(binary, ["version"]);
  if (error) throw new Error(`cannot run ${binary}: ${ADVICE}`, { cause: error });
  const peers: string[] = [];
  for (let id = 1; id <= size; id++) peers.push(`${id}=${await freeAddress()}`);
  const serve = [binary, "serve", "--dev", "--peers", peers.join(), ...flags];
  if (definitions !== undefined) serve.push("--definitions", resolve(definitions));
  const directory = await mkdtemp(join(tmpdir(), "oncemq-"));
  const nodes: Node[] = [];
  for (let id = 1; id <= size; id++) {
    const command = [...serve, "--node", String(id), "--data", join(directory, `node${id}`)];
    nodes.push(new Node(await freeAddress(), await freeAddress(), command));
  }
  const cluster = new Cluster(nodes, directory);
  for (const node of nodes) node.start();
  await cluster.ready().catch((cause) => cluster.close().then(() => Promise.reject(cause)));
  return cluster;
}

/** Returns the program in this platform's package. Killing the launcher of oncemq-server would leave the node alive. */
function packagedBinary(): string | undefined {
  const paths = [process.cwd(), __dirname];
  const launcher = findPackage("oncemq-server", paths);
  if (launcher) paths.unshift(dirname(launcher)); // with pnpm, only it can see its dependencies
  return findPackage(`@oncemq/server-${process.platform}-${process.arch}`, paths);
}

function findPackage(name: string, paths: string[]): string | undefined {
  try {
    return require.resolve(name, { paths });
  } catch {
    return undefined;
  }
}

/** The nodes of a test. Each wait throws after two minutes, or if a node has ended by itself. */
class Cluster {
  /** The address list for connect. */
  readonly urls: string;
  readonly #directory: string;
  readonly #onExit = () => {
    for (const node of this.nodes) void node.kill();
    this.#deleteData();
  };

  /** @internal */
  constructor(
    /** All nodes, including killed ones. */
    readonly nodes: readonly Node[],
    directory: string,
  ) {
    this.urls = `stomp://${nodes.map(({ address }) => address).join()}`;
    this.#directory = directory;
    process.once("exit", this.#onExit);
  }

  /** Waits until each node that is not killed is ready. That needs a majority. */
  async ready(): Promise<void> {
    await this.#until("the nodes are ready", (running) => Promise.all(running.map((node) => node.get("/readyz"))));
  }

  /** Waits until a node leads, and returns it. */
  leader(): Promise<Node> {
    return this.#until("there is a leader", (running) => Promise.any(running.map(async (node) => {
      const { role } = JSON.parse(await node.get("/api/v1/status"));
      if (role !== "leader") throw new Error(`the role of ${node.address} is ${role}`);
      return node;
    })));
  }

  /**
   * Returns the number of messages in a queue, or in the subscriptions `topic::name` of all users. That includes those
   * that consumers hold. It is 0 if there is no such queue or subscription.
   */
  async depth(name: string): Promise<number> {
    const path = depthPath(name);
    const answer = await this.#until(`a node reports the depth of ${name}`, (running) =>
      Promise.any(running.map((node) => node.get(path))));
    const found: { depth?: number; subscriptions?: { depth: number }[] } = JSON.parse(answer || "{}");
    return found.depth ?? (found.subscriptions ?? []).reduce((sum, { depth }) => sum + depth, 0);
  }

  /** Kills the nodes and deletes their data. It then throws if one had ended by itself. */
  async close(): Promise<void> {
    process.off("exit", this.#onExit);
    await Promise.all(this.nodes.map((node) => node.kill()));
    this.#deleteData();
    this.#running();
  }

  #deleteData(): void {
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 3 });
  }

  #running(): Node[] {
    return this.nodes.filter((node) => node.isRunning());
  }

  async #until<T>(what: string, ask: (running: Node[]) => Promise<T>): Promise<T> {
    for (const end = performance.now() + PATIENCE_MS; ; await sleep(POLL_MS)) {
      const running = this.#running();
      try {
        return await ask(running);
      } catch (cause) {
        if (performance.now() > end) throw new Error(`waited in vain until ${what}; is a majority running?`, { cause });
      }
    }
  }
}

function depthPath(name: string): string {
  const [, topic, subscription] = /^(?:topic:\/\/)?(.*?)::(.*)$/s.exec(name) ?? [];
  if (topic === undefined) return `/api/v1/queues/${encodeURIComponent(name)}`;
  const query = new URLSearchParams([["where", `topic=${topic}`], ["where", `name=${subscription}`]]);
  return `/api/v1/subscriptions?${query}`;
}
