// Real agents on loopback, and the programs that use them.

import { randomInt } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";

import { directory, IDLE, start, terminate } from "./process.mjs";
import { until, within } from "./wait.mjs";

const PROGRAM =
  process.env.MUSTER_BIN ?? fileURLToPath(new URL("../../../target/debug/muster", import.meta.url));

/**
 * A test's flags replace these. With these timeouts, an agent or a client that is starved of CPU is
 * not declared dead, and keeps its leases.
 */
const DEFAULTS = { "--cluster": "shop", "--stall-timeout": "5m", "--outage-tolerance": "30s" };

/** The flags of a test that waits for a lease to expire. */
export const SHORT_TOLERANCE = ["--outage-tolerance", "2s"];

/** One member: its agent, and the clients on its host. */
class Agent {
  #flags;
  #process;
  #clients = [];

  /** `host` has the `ip`, and may have a `prefix` for commands that enters its network. */
  constructor(name, host, flags) {
    this.name = name;
    this.host = host;
    this.socket = join(directory(), "muster.sock");
    this.addr = `${host.ip}:0`;
    this.http = `${host.prefix ? "127.0.0.1" : host.ip}:0`;
    const given = flags.map((flag) => flag.split("=")[0]);
    const defaults = Object.entries(DEFAULTS).filter(([flag]) => !given.includes(flag));
    this.#flags = ["--name", name, "--socket", this.socket, ...defaults.flat(), ...flags];
  }

  /** The origin of the agent's TCP listener. */
  get url() {
    return `http://${this.http}`;
  }

  /** Starts the agent. After a restart it has the same addresses. */
  async start() {
    const addresses = ["--bind", this.addr, "--http", this.http];
    const args = ["agent", "--log-format", "json", ...addresses, ...this.#flags];
    this.#process = start([PROGRAM, ...args], "pipe", this.host.prefix);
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
    const child = start([PROGRAM, "--socket", this.socket, ...args], ["pipe", "ignore", "ignore"]);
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
  static #running = new Set();

  /** Stops the clusters that are still running. */
  static async stopAll() {
    for (const cluster of Cluster.#running) await cluster.stop();
  }

  /** By name, in the order in which they joined. */
  agents = new Map();
  #ip = `127.48.${randomInt(256)}.${randomInt(1, 255)}`;
  #flags;
  #network;

  constructor(flags = [], network) {
    this.#network = network;
    this.#flags = flags;
    Cluster.#running.add(this);
  }

  /** The first agent, which is the seed of the others. */
  get first() {
    return this.agents.values().next().value;
  }

  agent(name) {
    return this.agents.get(name);
  }

  /** Starts an agent that has only the seeds and the storage that the flags give it. */
  async start(name, ...flags) {
    const host = (await this.#network?.addHost()) ?? { ip: this.#ip };
    const agent = new Agent(name, host, [...this.#flags, ...flags]);
    this.agents.set(name, agent);
    return agent.start();
  }

  /** Starts an agent, with storage if it may vote, and waits until it is a member. */
  async add(name, zone, ...flags) {
    const seed = this.first ? ["--join", this.first.addr] : [];
    const tag = zone ? ["--tag", `zone=${zone}`] : [];
    const storage = flags.includes("--non-voting") ? [] : ["--data-dir", directory()];
    const agent = await this.start(name, ...seed, ...tag, ...storage, ...flags);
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
    Cluster.#running.delete(this);
    await Promise.all([...this.agents.values()].map((agent) => agent.kill()));
  }
}
