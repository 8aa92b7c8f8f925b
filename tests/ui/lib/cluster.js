// Real agents on loopback, and the programs that use them.

import { spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";

import { until, within } from "./wait.js";

const PROGRAM =
  process.env.MUSTER_BIN ?? fileURLToPath(new URL("../../../target/debug/muster", import.meta.url));

/** Runs a command that the kernel kills when its parent exits, so that nothing is left behind. */
export const WITH_PARENT = ["setpriv", "--pdeathsig", "KILL"];
export const IDLE = [...WITH_PARENT, "sleep", "infinity"];

/** An agent reads its settings from `MUSTER_*` variables, and rejects the unknown ones. */
const ENVIRONMENT = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !name.startsWith("MUSTER_")),
);

function run(args, output = "ignore", prefix = []) {
  const [command, ...rest] = [...prefix, ...WITH_PARENT, PROGRAM, ...args];
  return spawn(command, rest, { env: ENVIRONMENT, stdio: ["pipe", output, output] });
}

export async function terminate(child, signal = "SIGKILL") {
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill(signal);
  await within(`${child.spawnargs.join(" ")} to exit`, once(child, "exit"));
}

/** One member: its agent, and the clients on its host. */
export class Agent {
  #flags;
  #process;
  #clients = [];

  /** `host` has the `ip`, and may have a `prefix` for commands that enters its network. */
  constructor(name, path, host, flags) {
    this.name = name;
    this.host = host;
    this.socket = `${path}.sock`;
    this.addr = `${host.ip}:0`;
    this.http = `${host.prefix ? "127.0.0.1" : host.ip}:0`;
    const storage = flags.includes("--non-voting") ? [] : ["--data-dir", path];
    this.#flags = ["--name", name, "--socket", this.socket, ...storage, ...flags];
  }

  /** The origin of the agent's TCP listener. */
  get url() {
    return `http://${this.http}`;
  }

  /** Starts the agent. After a restart it has the same addresses. */
  async start() {
    const addresses = ["--bind", this.addr, "--http", this.http];
    const args = ["agent", "--log-format", "json", ...addresses, ...this.#flags];
    this.#process = run(args, "pipe", this.host.prefix);
    const log = [];
    for (const output of [this.#process.stdout, this.#process.stderr]) {
      createInterface(output).on("line", (line) => log.push(line));
    }
    const address = (type) => {
      const line = log.find((line) => line.includes(`"type":"${type}"`));
      if (!line) throw new Error(`its log is: ${log.join("\n")}`);
      return JSON.parse(line).addr;
    };
    this.addr = await until(`${this.name} to start`, () => address("agent-started"));
    this.http = await until(`${this.name} to listen`, () => address("http-started"));
    return this;
  }

  /** Sends a request over the agent's socket, and returns the parsed response. */
  async request(method, path, body) {
    const request = http.request({ socketPath: this.socket, method, path, agent: false });
    const what = `${this.name} to respond to ${method} ${path}`;
    const [response] = await within(what, once(request.end(body), "response"));
    const content = await within(what, text(response));
    if (response.statusCode >= 300) throw new Error(`${method} ${path}: ${content}`);
    return content && JSON.parse(content);
  }

  get(path) {
    return this.request("GET", path);
  }

  /** Waits until the history has a failure of this type that meets a condition. */
  records(type, condition = () => true) {
    return until(`${this.name} to record an incident of the type ${type}`, async () => {
      const { incidents } = await this.get("/v1/history");
      return incidents.find((incident) => incident.type === type && condition(incident));
    });
  }

  /** Waits until this agent lists a member in one of the states. */
  sees(name, ...states) {
    return until(`${this.name} to list ${name} as ${states}`, async () =>
      states.includes((await this.get(`/v1/members/${encodeURIComponent(name)}`)).state),
    );
  }

  tag(key, value) {
    return this.request("PUT", `/v1/tags/${encodeURIComponent(key)}`, value);
  }

  /** Attaches an app as an endpoint. It has no check, so nothing connects to the port. */
  async serve(app, port, ...flags) {
    this.#client("attach", "--name", app, "--port", `${port}`, "--check", "none", ...flags);
    await until(`${app} to attach`, () => this.report(app, "passing").then(() => true));
  }

  /** Attaches an endpoint. Returns a function that makes its process run a shell command. */
  async serveUntilCrash(app, port, command) {
    const flags = ["--name", app, "--port", `${port}`, "--check", "none"];
    const script = `read -r line; ${command}`;
    const child = this.spawn("attach", ...flags, "--", "sh", "-c", script);
    await until(`${app} to be listed`, async () => {
      return (await this.get(`/v1/services/${app}`)).endpoints.length > 0;
    });
    return () => {
      child.stdin.end();
      return within(`${app} to end`, once(child, "exit"));
    };
  }

  report(app, health, note = "") {
    const path = `/v1/apps/${encodeURIComponent(app)}/health`;
    return this.request("PUT", path, JSON.stringify({ health, note }));
  }

  /** Holds a lock or waits for it. A client that loses its lease under load tries again. */
  lock(name, value = "") {
    this.#client("lock", name, "--value", value);
  }

  /** Joins a shard group as a worker. */
  work(group, count, worker = this.name) {
    this.#client("shard", group, "--count", `${count}`, "--worker", worker);
  }

  /** Starts a subcommand, and returns its process. It ends with the agent at the latest. */
  spawn(...args) {
    const child = run(["--socket", this.socket, ...args]);
    this.#clients.push(child);
    return child;
  }

  /** Runs a subcommand, and resolves to its exit status. */
  async command(...args) {
    const [status] = await within(`muster ${args.join(" ")}`, once(this.spawn(...args), "exit"));
    return status;
  }

  #client(...args) {
    const clients = this.#clients;
    const child = this.spawn(...args, "--", ...IDLE);
    child.on("exit", () => clients === this.#clients && this.#client(...args));
  }

  pause() {
    this.#process.kill("SIGSTOP");
  }

  resume() {
    this.#process.kill("SIGCONT");
  }

  /** Terminates the agent and its clients. */
  async kill(signal = "SIGKILL") {
    const clients = this.#clients;
    this.#clients = [];
    await Promise.all([terminate(this.#process, signal), ...clients.map((one) => terminate(one))]);
  }
}

/** A cluster on a loopback address of its own, so that no other test takes a port that it frees. */
export class Cluster {
  /** The clusters that have not been stopped. */
  static running = new Set();

  /** By name, in the order in which they joined. */
  agents = new Map();
  #folder = mkdtempSync(join(tmpdir(), "muster-ui-"));
  #ip = `127.48.${randomInt(256)}.${randomInt(1, 255)}`;
  #flags;
  #network;

  /** The long stall timeout keeps an agent that is starved of CPU from being declared dead. */
  constructor(flags = [], network) {
    this.#network = network;
    this.#flags = ["--cluster", "shop", "--stall-timeout", "5m", ...flags];
    Cluster.running.add(this);
  }

  /** The first agent, which is the seed of the others. */
  get first() {
    return this.agents.values().next().value;
  }

  agent(name) {
    return this.agents.get(name);
  }

  /** Starts an agent, and waits until it is a member. */
  async add(name, zone, ...flags) {
    const seed = this.first ? ["--join", this.first.addr] : [];
    const tag = zone ? ["--tag", `zone=${zone}`] : [];
    const path = join(this.#folder, `${this.agents.size}`);
    const host = (await this.#network?.addHost()) ?? { ip: this.#ip };
    const agent = new Agent(name, path, host, [...this.#flags, ...seed, ...tag, ...flags]);
    this.agents.set(name, agent);
    await agent.start();
    await until(`${name} to join`, async () => {
      const member = await this.first.get(`/v1/members/${encodeURIComponent(name)}`);
      return member.verdict === "up";
    });
    return agent;
  }

  /** Waits until the cluster has a quorum and this many voters, and nobody is suspected. */
  settled(voters) {
    return until(`a cluster with ${voters} voters`, async () => {
      const status = await this.first.get("/v1/status");
      const { suspect, unreachable, degraded } = status.members;
      const quiet = suspect + unreachable + degraded === 0;
      return quiet && status.quorum === "held" && status.voters.length === voters;
    });
  }

  /** Waits until an agent's buddies monitor it, so that they notice immediately if it exits. */
  monitored(name) {
    return until(`the buddies of ${name} to connect`, async () => {
      const { links } = await this.agent(name).get("/v1/ring");
      return links.some((link) => !link.ours) && links.every((link) => link.state === "up");
    });
  }

  async stop() {
    Cluster.running.delete(this);
    await Promise.all([...this.agents.values()].map((agent) => agent.kill()));
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
