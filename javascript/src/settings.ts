// The address list, the credentials and the TLS settings of a client.
import { readFileSync } from "node:fs";
import { basename } from "node:path";
import { type ConnectionOptions, createSecureContext } from "node:tls";
import { checkMillis, LONGEST } from "./deadline.js";
import { checkOptions, OncemQError, RetryAfter } from "./errors.js";
import { Tracing } from "./tracing.js";

export interface ConnectOptions {
  /** What operators see in the list of connections. It need not be unique. The default is the script's name. */
  name?: string;
  user?: string;
  password?: string;
  /**
   * Returns an access token, in place of user and password. It is called for each login and before a token expires, so
   * it should cache. If it fails, its previous token is used.
   */
  token?: () => string | Promise<string>;
  /** A file with the CA certificates, instead of those of Node.js. */
  caFile?: string;
  /** Options for tls.connect, such as the cert and key to log in with. */
  tls?: ConnectionOptions;
  /** Allows a password or token without TLS, to a node on another host. */
  allowCleartext?: boolean;
  /**
   * Keeps the client to the given addresses. By default it also tries those that the nodes announce. Set it if the
   * client reaches the nodes through a tunnel, proxy or load balancer.
   */
  ignoreServerList?: boolean;
  /** The ms for which connect and each call try to reach a majority; 30,000 by default. */
  timeout?: number;
  /** The ms for which a node may send nothing before the client leaves it; 3,000 by default, and at least 1,000. */
  silence?: number;
  /**
   * The ms between the client's heartbeats; 20,000 by default, and at least 500. A node waits for two of them, so a
   * handler can block the event loop for this long.
   */
  heartbeat?: number;
  /**
   * Makes an OpenTelemetry span of each send and each call of a handler, and sends the span's context with the message.
   * It needs the package @opentelemetry/api.
   */
  tracing?: boolean;
  /** Ends the wait of connect. It has no effect afterwards. */
  signal?: AbortSignal;
  /**
   * Gets each error that the client recovers from, such as a failover or a handler's. The default prints it, except for
   * RetryAfter, which is no fault.
   */
  onError?: (error: Error) => void;
}

/** The address of one node. */
export interface Node {
  url: string;
  host: string;
  port: number;
}

export interface Settings extends ConnectOptions {
  /** The given ones, and then those that learnNodes has added. */
  nodes: Node[];
  /** Whether a login may go only to this machine, because it would be in clear. */
  isLocal: boolean;
  spans: Tracing;
  timeout: number;
  silence: number;
  heartbeat: number;
  onError: (error: Error) => void;
}

const OPTIONS = [
  "user", "password", "token", "caFile", "tls", "allowCleartext", "timeout", "silence", "heartbeat", "signal",
  "onError", "name", "tracing", "ignoreServerList",
];
const MAX_NODES = 64;
const PORTS = new Map([["stomp", 5672], ["stomps", 5671], ["ws", 80], ["wss", 443]]);
const HOST = /^(\[[0-9a-f:.]+\]|[\w.-]+)(?::(\d+))?(\/[\w./~-]*)?$/i;
const LOOPBACK = /^(localhost|127(\.\d+){3}|::1)$/i;

/** Checks the arguments of connect. The errors quote no part of urls, which may hold a password. */
export function readSettings(urls: string | readonly string[], options: ConnectOptions): Settings {
  checkOptions(options, OPTIONS);
  if (!urls?.length) throw new TypeError("give the address of at least one node");
  const { nodes, login, secure } = parse([urls].flat().join(","));
  const [urlUser, secret] = options.user ? [] : login.split(/:(.*)/s).map(decodeURIComponent);
  const { name = programName() } = options;
  const { token, caFile, timeout = 30_000, silence = 3000, heartbeat = 20_000, onError = print } = options;
  const user = options.user || urlUser;
  const password = secret || options.password;
  checkMillis("timeout", timeout);
  if (!(silence >= 1000)) throw new RangeError("silence must be a number of ms, from 1,000");
  if (!Number.isInteger(heartbeat) || heartbeat < 500 || heartbeat > LONGEST) {
    throw new RangeError(`heartbeat must be a whole number of ms, from 500 to ${LONGEST}`);
  }
  if (typeof name !== "string" || /[\r\n\0]/.test(name)) {
    throw new TypeError("name must be a string without line breaks");
  }
  if (token !== undefined && typeof token !== "function") throw new TypeError("token must be a function");
  if (token && (user || password)) throw new TypeError("give either a token source, or a user and a password");
  if (!user !== !password) throw new TypeError("give both a user and a password, or neither");
  if (/[\r\n\0]/.test(`${user}${password}`)) throw new TypeError("the user or the password contains a line break");
  if (!secure && (caFile || options.tls)) throw new TypeError("caFile and tls need stomps:// or wss:// addresses");
  const isLocal = !secure && Boolean(password || token) && !options.allowCleartext;
  if (isLocal && !nodes.every(({ host }) => LOOPBACK.test(host))) {
    throw new TypeError("the login would be sent in clear: use stomps:// or wss://, or set allowCleartext here and " +
      "cleartext-networks on the nodes; a throwaway node needs no user or password");
  }
  const tls = secure ? { ...options.tls, ...(caFile && { ca: readFileSync(caFile) }) } : undefined;
  if (tls) tls.secureContext ??= createSecureContext(tls); // or each attempt to connect would build its own
  // A callback that throws must not break off a commit.
  const report = (error: Error) => void Promise.resolve(error).then(onError).catch(print);
  const spans = new Tracing(options.tracing);
  const addresses = { nodes, isLocal, ignoreServerList: options.ignoreServerList };
  return { ...addresses, name, user, password, token, tls, timeout, silence, heartbeat, spans, onError: report };
}

/** Adds the addresses that a node has announced, up to a total of 64. */
export function learnNodes({ nodes, isLocal, ignoreServerList, tls }: Settings, announced = ""): void {
  if (ignoreServerList) return;
  for (const address of announced.split(",")) {
    const node = nodeAt(tls ? "stomps" : "stomp", address);
    if (!node || isLocal && !LOOPBACK.test(node.host)) continue;
    if (nodes.length < MAX_NODES && !nodes.some(({ url }) => url === node.url)) nodes.push(node);
  }
}

/** Returns the first 32 bytes of the base name of the script, or else of the runtime. It has no argument. */
function programName(): string {
  const evaluates = process.execArgv.some((option) => /^(-e|-p|-pe|--eval|--print)(=|$)/.test(option));
  const script = evaluates || process.argv[1] === "-" ? undefined : process.argv[1];
  const name = basename(script ?? process.execPath).replace(/[\r\n]/g, "?");
  return name.slice(0, new TextEncoder().encodeInto(name, new Uint8Array(32)).read);
}

function print(error: unknown): void {
  if (error instanceof RetryAfter) return;
  console.error("oncemq:", error instanceof OncemQError ? String(error) : error);
}

function parse(urls: string): { nodes: Node[]; login: string; secure: boolean } {
  const schemes = new Set<string>();
  const logins = new Set<string>();
  const nodes: Node[] = [];
  for (const url of urls.trim().split(/,\s*(?=[a-z]+:\/\/)/i)) {
    const [, written = "stomp", login, hosts] = /^(?:([a-z][a-z0-9+.-]*):\/\/)?(?:(.*)@)?(.*)$/is.exec(url) ?? [];
    const scheme = written.toLowerCase().replace("amqp", "stomp"); // a node serves both on one port
    if (!PORTS.has(scheme)) throw new TypeError("the addresses must begin with stomp://, stomps://, ws:// or wss://");
    if (login && (/[@/]/.test(login) || login.includes(",") && login.split(":").length !== 2)) {
      throw new TypeError("the address list is ambiguous: give the user and password once, percent-encoded");
    }
    schemes.add(scheme);
    if (login) logins.add(login);
    for (const address of hosts.split(",")) {
      const node = nodeAt(scheme, address.trim());
      if (!node) {
        throw new TypeError(`address ${nodes.length + 1} of the list is invalid: want host or host:port, ` +
          "as in stomp://mq1,mq2:5672, with an IPv6 address in brackets");
      }
      nodes.push(node);
    }
  }
  if (schemes.size > 1 || logins.size > 1) throw new TypeError("the address list mixes schemes or credentials");
  return { nodes, login: [...logins][0] ?? "", secure: schemes.has("stomps") || schemes.has("wss") };
}

/** Returns undefined if the address is invalid. */
function nodeAt(scheme: string, address: string): Node | undefined {
  const [, host, digits, path = ""] = HOST.exec(address) ?? [];
  const port = Number(digits ?? PORTS.get(scheme));
  if (!host || port < 1 || port > 65535 || path.length > 1 && !scheme.startsWith("ws")) return undefined;
  return { url: `${scheme}://${host}:${port}${path}`, host: host.replace(/[[\]]/g, ""), port };
}
