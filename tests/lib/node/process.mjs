// Child processes and temporary directories that do not outlive this process.

/** @import { ChildProcess, StdioOptions } from "node:child_process" */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { within } from "./wait.mjs";

/** Runs a command that the kernel kills when its parent exits. */
const WITH_PARENT = ["setpriv", "--pdeathsig", "KILL"];
export const IDLE = [...WITH_PARENT, "sleep", "infinity"];

export const ENVIRONMENT = {
  // An agent reads its settings from `MUSTER_*` variables, and rejects the unknown ones.
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^MUSTER_/.test(name))),
  PATH: `${process.env.PATH}:/usr/sbin`,
};

/** @type {string[]} */
const directories = [];

process.on("exit", () => {
  for (const path of directories) rmSync(path, { recursive: true, force: true, maxRetries: 10 });
});

/** @returns {string} A new directory, with a name that leaves room for a socket's path. */
export function directory() {
  directories.push(mkdtempSync(join(tmpdir(), "js-")));
  return directories.at(-1);
}

/**
 * @param {string[]} command
 * @param {StdioOptions} stdio
 * @param {string[]} prefix Enters or creates namespaces, which can clear the parent-death signal.
 * @returns {ChildProcess}
 */
export function start(command, stdio, prefix = []) {
  const [program, ...args] = [...prefix, ...WITH_PARENT, ...command];
  return spawn(program, args, { env: ENVIRONMENT, stdio });
}

/** @type {(child: ChildProcess, signal?: NodeJS.Signals) => Promise<void>} */
export async function terminate(child, signal = "SIGKILL") {
  if (child.exitCode !== null || child.signalCode !== null) return;
  child.kill(signal);
  await within(`${child.spawnargs.join(" ")} to exit`, once(child, "exit"));
}
