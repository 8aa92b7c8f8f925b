// Hosts in network namespaces on one bridge, whose cables a test can pull. It needs no privileges.
// The namespaces have no names, so they vanish with their processes.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";

import { ENVIRONMENT, start, terminate } from "./process.mjs";
import { within } from "./wait.mjs";

const HOLD = ["sh", "-c", "echo && exec sleep infinity"];

/** Forwards a Unix socket to a TCP port on loopback. */
const RELAY = `
  const [net, { pipeline }] = [require("node:net"), require("node:stream")];
  const [, path, port] = process.argv;
  const relay = (client) => pipeline(client, net.connect(port, "127.0.0.1"), client, () => {});
  net.createServer(relay).listen(path, () => console.log());`;

/** Root gets no user namespace, in which it could not read another user's private checkout. */
const IS_ROOT = process.geteuid() === 0;

function enter({ pid }) {
  const user = IS_ROOT ? [] : ["--user", "--preserve-credentials"];
  return ["nsenter", `--target=${pid}`, "--net", ...user];
}

function shell([command, ...args], script) {
  return promisify(execFile)(command, [...args, "sh", "-ec", script], { env: ENVIRONMENT });
}

export class Network {
  #processes = [];
  #bridge;
  #hosts = 0;

  /** Starts a process, and waits for its first output. */
  async #start(prefix, program) {
    const child = start(program, ["ignore", "pipe", "inherit"], prefix);
    this.#processes.push(child);
    await within(`${prefix.join(" ")} to start`, once(child.stdout, "data"));
    return child;
  }

  async addHost() {
    if (!this.#bridge) {
      const user = IS_ROOT ? [] : ["--map-root-user"];
      this.#bridge = enter(await this.#start(["unshare", "--net", ...user], HOLD));
      await shell(this.#bridge, "ip link add switch up type bridge");
    }
    const number = ++this.#hosts;
    const [ip, port] = [`10.0.0.${number}`, `port${number}`];
    const holder = await this.#start([...this.#bridge, "unshare", "--net"], HOLD);
    const prefix = enter(holder);
    const plug = (master) => shell(this.#bridge, `ip link set ${port} up ${master}`);
    await shell(this.#bridge, `ip link add ${port} type veth peer name eth0 netns ${holder.pid}`);
    await shell(prefix, `ip addr add ${ip}/24 dev eth0; ip link set eth0 up; ip link set lo up`);
    await plug("master switch");
    return { ip, prefix, cut: () => plug("nomaster"), restore: () => plug("master switch") };
  }

  /** Returns what `startProxy` needs to reach an agent's page from outside. */
  async expose({ host, socket, url }) {
    const tunnel = `${socket}.http`;
    await this.#start(host.prefix, [process.execPath, "-e", RELAY, tunnel, new URL(url).port]);
    return { url, tunnel };
  }

  async stop() {
    await Promise.all(this.#processes.map((child) => terminate(child)));
  }
}
